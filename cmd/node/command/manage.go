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
		Long: `Has all members end their sessions with a vat and refuse it, until it is readmitted. Members that join later refuse it,
too. MEMBER is a member name, or the vat id of any vat. "vatnode members" lists who is expelled.

Every member can expel and readmit any other one. So can everybody who may use the control socket of a node: its user,
and root. An expelled member still has the gossip key, and could join under a new id. To keep its owner out, change the key
on all other nodes: see --gossip-key.`,
		Example: "  vatnode expel bob --reason 'stolen laptop' --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		found, err := q.node.Expel(ctx, args[0], reason)
		return orMissing(found, err, noMember(args[0]))
	})
	cmd.Flags().StringVar(&reason, "reason", "no reason given", "what the vat and the members are told, at most 128 bytes")
	return cmd
}

func newReadmitCommand() *cobra.Command {
	return newQuickQuery(&cobra.Command{
		Use:     "readmit MEMBER",
		Short:   "Undo expel",
		Long:    "Has all members accept an expelled vat again. MEMBER is a member name or a vat id, as \"vatnode members\" lists them.",
		Example: "  vatnode readmit bob --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		found, err := q.node.Readmit(ctx, args[0])
		return orMissing(found, err, noMember(args[0]))
	})
}

func newReloadCommand() *cobra.Command {
	return newQuickQuery(&cobra.Command{
		Use:   "reload",
		Short: "Have the node read the files of --gossip-key and --allow again",
		Long: `Has the node read the files of --gossip-key and --allow again, as SIGHUP does for a node without a terminal. Vats that
are not allowed any more lose their sessions. If a file is wrong, all settings stay as they are.`,
		Example: "  vatnode reload --data carol",
	}, func(ctx context.Context, q *query, _ []string) error {
		return plain(q.node.Reload(ctx))
	})
}
