package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/bench/suite"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1 // a bench failed, or its results could not be written
	exitUsage  = 2 // the command line was wrong, and nothing was measured
)

// A failure is an error that the command line did not cause.
type failure struct{ error }

func main() {
	suite.ServePeer()
	os.Exit(run(os.Args[1:]))
}

// run executes a command line and returns the exit code.
func run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	cmd := newCommand()
	cmd.SetArgs(args)
	err := cmd.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}
	fmt.Fprintln(os.Stderr, "bench:", err)
	if _, ok := errors.AsType[failure](err); ok {
		return exitFailed
	}
	return exitUsage
}

func newCommand() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:           "bench NAME",
		Short:         "Measure calls and handoffs next to other RPC systems",
		Long:          description(),
		ValidArgs:     benchNames(),
		Args:          oneName,
		SilenceErrors: true, // run prints them
		SilenceUsage:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.run(cmd.Context(), args[0], cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	cmd.CompletionOptions.HiddenDefaultCmd = true
	flags := cmd.Flags()
	flags.StringVar(&o.json, "json", "", "write the results to this `file` as JSON")
	flags.StringVar(&o.plots, "plot", "", "draw the results as SVG files into this `directory`, which is created if needed")
	flags.StringVar(&o.page, "readme", "", "write the results into this Markdown `file`, between its marks")
	flags.StringVar(&o.only, "only", "",
		"measure only rows that match this `regexp`, written as in the tables: \"x64, 2 processes (vatwork|go-capnp)\"")
	flags.StringVar(&o.suite.Profiles, "profile", "", "write CPU, allocation and mutex profiles of each row of actors into this `directory`, which is created if needed")
	flags.IntVar(&o.suite.Rounds, "rounds", 5, "measure each row this many times")
	flags.DurationVar(&o.suite.For, "for", 0, "measure each row for this long in a round (default: a bench takes about two minutes at most)")
	flags.IntVar(&o.suite.Many, "many", 100_000, "the size of the loads in serving, actors, idle and full")
	return cmd
}

// description lists the benches.
func description() string {
	var b strings.Builder
	b.WriteString("Measure Vatwork next to other RPC systems and raw connections, in one run on loopback.\n\nNAME is one of\n")
	for _, x := range suite.Benches {
		fmt.Fprintf(&b, "  %-10s %s\n", x.Name, x.What)
	}
	fmt.Fprintf(&b, "  %-10s each of them, one after the other\n", allBenches)
	return b.String()
}

func oneName(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("want one NAME, got %d arguments; the names are %s", len(args), strings.Join(benchNames(), ", "))
	}
	return nil
}
