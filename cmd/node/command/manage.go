package command

import (
	"context"

	"github.com/spf13/cobra"
)

func newExpelCommand() *cobra.Command {
	var reason string
	cmd := newQuickQuery(&cobra.Command{
		Use:   "expel MEMBER",
		Short: "Expel a vat from the cluster",
		Long: `Makes all current and future members disconnect a vat and refuse it until it is readmitted. MEMBER is a member name or
any vat's ID. "vatnode members" lists expelled vats.

Any member can expel or readmit any other, and so can anyone with access to a node's control socket. An expelled member
still has the gossip key and could rejoin with a new ID, so also rotate --gossip-key on the other nodes.`,
		Example: "  vatnode expel bob --reason 'stolen laptop' --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		found, err := q.node.Expel(ctx, args[0], reason)
		return orMissing(found, err, noMember(args[0]))
	})
	cmd.Flags().StringVar(&reason, "reason", "no reason given", "reason to report to the vat and the members, at most 128 bytes")
	return cmd
}

func newReadmitCommand() *cobra.Command {
	return newQuickQuery(&cobra.Command{
		Use:     "readmit MEMBER",
		Short:   "Readmit an expelled vat",
		Long:    `Makes all members accept an expelled vat again. MEMBER is a member name or vat ID from "vatnode members".`,
		Example: "  vatnode readmit bob --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		found, err := q.node.Readmit(ctx, args[0])
		return orMissing(found, err, noMember(args[0]))
	})
}

func newReloadCommand() *cobra.Command {
	return newQuickQuery(&cobra.Command{
		Use:   "reload",
		Short: "Reload the --gossip-key and --allow files",
		Long: `Reloads the --gossip-key and --allow files, as SIGHUP does for a node without a terminal. Vats that are no longer
allowed are disconnected. If either file is invalid, nothing changes. The node logs the fingerprints of the keys that it has
read: compare them on all nodes before the next step of a key rotation.`,
		Example: "  vatnode reload --data carol",
	}, func(ctx context.Context, q *query, _ []string) error {
		return plain(q.node.Reload(ctx))
	})
}
