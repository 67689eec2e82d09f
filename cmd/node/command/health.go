package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/control"
)

func newHealthCommand() *cobra.Command {
	cmd := newQuickQuery(&cobra.Command{
		Use:   "health [NAME]",
		Short: "Check whether the node or a named object is healthy",
		Long: `Exits silently with 0 if the node is serving and the object published as NAME, on any node, responds. Otherwise it
prints the reason and exits with:
  1  the node is stopping, the other members don't accept it, or the object refuses calls
  3  nothing is published under the name
  4  no node is running in the data directory
  5  the node or the object's host doesn't respond within --timeout
It doesn't wait for a node to start or for a name to be published.

If another vat has the node's name, which can happen when two clusters merge, it prints a warning and exits with 0,
because the node still serves the members that know it.`,
		Example: "  vatnode health greeting --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		name := ""
		if len(args) > 0 {
			name = args[0]
		}
		found, err := q.node.Health(ctx, name)
		if err := orMissing(found || name == "", err, noName(name)); err != nil {
			return err
		}
		return q.warnOfRival(ctx)
	})
	setDefault(cmd, "wait", 0)
	setDefault(cmd, "timeout", 2*time.Second)
	return cmd
}

// warnOfRival prints a warning if another vat has the name of the node.
func (q *query) warnOfRival(ctx context.Context) error {
	members, err := q.node.Members(ctx)
	if err != nil {
		return plain(err)
	}
	self := slices.IndexFunc(members, func(m control.Member) bool { return m.Self })
	for _, m := range members {
		if self >= 0 && m.Name == members[self].Name && m.State == cluster.Refused.String() {
			fmt.Fprintf(q.log, "vat %s at %s has the name %s, too: some members see one, some the other: start one with another name\n",
				m.ID, strings.Join(m.Addresses, " "), m.Name)
		}
	}
	return nil
}

// setDefault changes the default of a duration that newQuery has defined.
func setDefault(cmd *cobra.Command, flag string, value time.Duration) {
	f := cmd.Flags().Lookup(flag)
	f.DefValue = value.String()
	if err := f.Value.Set(f.DefValue); err != nil {
		panic(err) // It is a duration.
	}
}
