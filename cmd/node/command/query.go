package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/settings"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// A query is a run of a command that asks a node on this machine.
type query struct {
	data, via     string
	json          bool
	hasWait       bool // the user has given --wait
	wait, timeout time.Duration
	out, log      io.Writer

	// These are valid while connect runs.
	vat       *vat.Vat
	node      control.Control
	directory names.Directory // of the node, or of the member of --via
}

// An asker does the work of a command, while q is connected to the node.
type asker func(ctx context.Context, q *query, args []string) error

// newQuery completes cmd with the flags that all queries have, and lets it run ask.
func newQuery(cmd *cobra.Command, ask asker) *cobra.Command {
	cmd.Args, cmd.PreRunE, cmd.ValidArgsFunction = positional, checkTimes, completeArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		q := queryOf(cmd)
		return q.connect(cmd.Context(), func(ctx context.Context) error { return ask(ctx, q, args) })
	}
	cmd.Flags().String("data", "", "the node's data directory")
	cmd.Flags().Duration("wait", 5*time.Second, "how long to wait for the node to start")
	cmd.Flags().Duration("timeout", 10*time.Second, "how long to wait for a response")
	return cmd
}

// newQuickQuery is like newQuery, but ask must end within --timeout.
func newQuickQuery(cmd *cobra.Command, ask asker) *cobra.Command {
	return newQuery(cmd, func(ctx context.Context, q *query, args []string) error {
		ctx, cancel := q.bounded(ctx)
		defer cancel()
		return ask(ctx, q, args)
	})
}

// withJSON adds the flag --json to cmd.
func withJSON(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Bool("json", false, "print JSON")
	return cmd
}

// withVia adds the flag --via to cmd.
func withVia(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().String("via", "", "look the name up through this member")
	return cmd
}

// queryOf reads the flags of cmd. A flag that cmd does not have counts as zero.
func queryOf(cmd *cobra.Command) *query {
	q := &query{out: cmd.OutOrStdout(), log: cmd.ErrOrStderr()}
	q.data, _ = cmd.Flags().GetString("data")
	q.via, _ = cmd.Flags().GetString("via")
	q.json, _ = cmd.Flags().GetBool("json")
	q.wait, _ = cmd.Flags().GetDuration("wait")
	q.hasWait = cmd.Flags().Changed("wait")
	q.timeout, _ = cmd.Flags().GetDuration("timeout")
	q.data = cmp.Or(q.data, os.Getenv(settings.Variable("data")))
	return q
}

// checkTimes rejects times that are too short for anything to happen.
func checkTimes(cmd *cobra.Command, _ []string) error {
	switch q := queryOf(cmd); {
	case q.timeout <= 0:
		return fmt.Errorf("--timeout %v: want more than zero, as in 5s", q.timeout)
	case q.wait < 0:
		return fmt.Errorf("--wait %v: want zero or more", q.wait)
	}
	return nil
}

// connect calls ask with a connection to the node. Errors of ask are failures.
func (q *query) connect(ctx context.Context, ask func(context.Context) error) error {
	if q.data == "" {
		return fmt.Errorf("--data is missing: the node's data directory (or %s)", settings.Variable("data"))
	}
	c, err := q.dial(ctx)
	if err != nil {
		return failed(err)
	}
	q.vat, q.node = c.Vat, c.Control
	if q.directory, err = q.findDirectory(ctx); err == nil {
		err = ask(ctx)
		q.directory.Release()
	}
	return failed(cmp.Or(err, c.Close()))
}

// Vat implements vatwork.Finder.
func (q *query) Vat() *vat.Vat { return q.vat }

// Directory implements vatwork.Finder.
func (q *query) Directory() names.Directory { return q.directory.AddRef() }

// dial connects to the node. It waits for a node that is still starting.
func (q *query) dial(ctx context.Context) (*control.Connection, error) {
	longest := max(q.wait, q.timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, longest,
		late(fmt.Sprintf("the node on %s does not answer within %v: it is starting, or hangs", q.data, longest)))
	defer cancel()
	defer q.sayIfSlow("waiting up to %v for a node on %s", q.wait, q.data)()
	return control.Dial(ctx, q.data, q.wait)
}

// joining is how long a command waits for a member that may have just started.
const joining = 2 * time.Second

// findDirectory returns the directory of the member of --via, or of the node itself. The caller must release it.
func (q *query) findDirectory(ctx context.Context) (names.Directory, error) {
	ctx, cancel := q.bounded(ctx)
	defer cancel()
	deadline := time.Now().Add(min(joining, q.timeout/2)) // before ctx ends, whose error would say less
	for ; ; time.Sleep(joining / 40) {
		d, wait := q.node.Directory(ctx, q.via)
		found, err := wait()
		if found {
			defer d.Release()
			return names.Directory(vat.ToClient(nil, d)), nil
		}
		d.Release()
		if err != nil || time.Now().After(deadline) {
			return names.Directory{}, orMissing(found, err, noMember(q.via))
		}
	}
}

// sayAfter is how long a command waits silently.
const sayAfter = 500 * time.Millisecond

// sayIfSlow tells the user what the command waits for, unless done is called within sayAfter.
func (q *query) sayIfSlow(format string, args ...any) (done func()) {
	say := sync.OnceFunc(func() { fmt.Fprintln(q.log, "vatnode:", fmt.Sprintf(format, args...)) })
	began := time.Now()
	timer := time.AfterFunc(sayAfter, say)
	return func() {
		timer.Stop()
		if time.Since(began) >= sayAfter { // The timer may be late, or still writing.
			say()
		}
	}
}

// bounded returns a context that ends after --timeout.
func (q *query) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, q.timeout, late(fmt.Sprintf("no answer within %v: --timeout allows more", q.timeout)))
}
