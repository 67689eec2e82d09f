package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3/exc"
	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/vat"
)

const tooOld = "the node runs an earlier release, which doesn't have this command"

func noActor(id string) error {
	return &notFound{fmt.Sprintf("no actor or call has the id %.200q, perhaps because it has ended: vatnode tree and vatnode calls list them", id)}
}

func newTreeCommand() *cobra.Command {
	var width uint32
	cmd := withJSON(newQuickQuery(&cobra.Command{
		Use:   "tree [ID]",
		Short: "Draw the actor tree of the node's vat",
		Long: `Draws the actor tree of the node's vat: its sessions with their entries, and the supervision trees of its objects, with
their restarts, last failures and running calls. The mailbox of an object counts the calls that run or wait.

With ID it draws only that actor and its children, or the objects whose ids begin with ID. If an actor has more children
than --width, it shows those that are busy or have failed first.`,
		Example: "  vatnode tree --data carol\n  vatnode tree object/match --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		id := strings.Join(args, "")
		found, text, err := q.node.Subtree(ctx, id, width)
		if exc.TypeOf(err) == exc.Unimplemented && id == "" { // The node runs an earlier release.
			found = true
			text, err = q.node.Tree(ctx)
		}
		if err != nil || !found {
			return cmp.Or(explain(err, tooOld), noActor(id))
		}
		var tree vat.Node
		if err := json.Unmarshal([]byte(text), &tree); err != nil {
			return err
		}
		return q.print(tree, tree.String())
	}))
	cmd.Flags().Uint32Var(&width, "width", 100, "how many children of each actor to show; 0 for all")
	return cmd
}

func newCallsCommand() *cobra.Command {
	var limit uint32
	var withInternal bool
	cmd := withJSON(newQuickQuery(&cobra.Command{
		Use:   "calls",
		Short: "List the calls that run in the node",
		Long: `Lists the calls that run in the node: first those that keep others waiting, then the oldest. QUEUED counts the calls that
wait for each one to return or to call vat.Go. To find the call that is stuck, follow WAITS FOR until it is empty, or leads to
another node. Of the objects that are no actors, it lists only those that a peer is calling or that keep calls waiting.`,
		Example: "  vatnode calls --data carol",
	}, func(ctx context.Context, q *query, _ []string) error {
		text, more, err := q.node.Calls(ctx, limit, withInternal)
		if err != nil {
			return explain(err, tooOld)
		}
		var calls []vat.RunningCall
		if err := json.Unmarshal([]byte(text), &calls); err != nil {
			return err
		}
		if more > 0 {
			defer fmt.Fprintf(q.log, "vatnode: %d more calls run: --limit shows more\n", more)
		}
		return printTable(q, calls, "ID\tACTOR\tMETHOD\tCALLER\tAGE\tQUEUED\tWAITS FOR", func(c vat.RunningCall) []string {
			return []string{
				c.ID, c.Actor, c.Method, cmp.Or(c.Caller, "local"), c.Age.Round(100 * time.Millisecond).String(), strconv.Itoa(c.Queued),
				strings.Join(c.WaitsFor, ", "),
			}
		})
	}))
	cmd.Flags().Uint32Var(&limit, "limit", 100, "how many calls to list")
	cmd.Flags().BoolVar(&withInternal, "all", false, "list the calls that nodes make for themselves, too")
	return cmd
}

// acted returns the error of a command that acts on an id.
func acted(id string, found bool, err error) error {
	if err == nil && !found {
		return noActor(id)
	}
	return explain(err, tooOld)
}

func newCancelCommand() *cobra.Command {
	return newQuickQuery(&cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a running call",
		Long: `Cancels a call. ID is from vatnode calls, or a question or an answer in vatnode tree. The caller gets an error at once, and
the context of the method is canceled. If the method ignores its context and keeps its actor busy, use vatnode restart.`,
		Example: "  vatnode cancel call/17 --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		found, err := q.node.Cancel(ctx, args[0])
		return acted(args[0], found, err)
	})
}

func newRestartCommand() *cobra.Command {
	return newQuickQuery(&cobra.Command{
		Use:   "restart ID",
		Short: "Restart an actor",
		Long: `Replaces the instance of an object in vatnode tree, and waits until it serves again. Its running calls are canceled, and its
children start anew. References to it and its queued calls survive, but what it has kept only in memory is lost.`,
		Example: "  vatnode restart object/match/board --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		found, err := q.node.Restart(ctx, args[0])
		return acted(args[0], found, err)
	})
}

func newStopCommand() *cobra.Command {
	return newQuickQuery(&cobra.Command{
		Use:   "stop ID",
		Short: "Stop an actor",
		Long: `Stops an actor in vatnode tree. The node goes on.
  object              ends with its children, and its calls fail. An object by key is opened again by its next call
  session, transport  closes the connection. The peer may connect again: see vatnode expel
  question, answer    cancels the call
  export              cuts that peer off from the object
  import, embargo     breaks the reference`,
		Example: "  vatnode stop object/match --data carol",
	}, func(ctx context.Context, q *query, args []string) error {
		found, err := q.node.Stop(ctx, args[0])
		return acted(args[0], found, err)
	})
}
