package command

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/cmd/node/internal/demo"
)

func newDemoCommand() *cobra.Command {
	var opts demo.Options
	var tracePath string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Demonstrate a three-party handoff between three processes",
		Long: `Starts three processes, alice, bob and carol, which form a cluster over TLS on loopback. Bob returns a promise to Alice,
finds that the object lives on Carol's node, and hands the reference off. The command prints every message and then
checks the outcome.

The second promise, with its resolve and accept, appears because this Bob sets vat.Config.EarlyReturn. An ordinary node
forwards the pipelined call instead, and Carol answers it directly. The outcome is the same.`,
		Args: positional,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if opts.Hold < 0 || opts.Hold > demo.MaxHold {
				return fmt.Errorf("--hold is %v: want a duration from 0 to %v", opts.Hold, demo.MaxHold)
			}
			if opts.Actors && opts.Mermaid {
				return errors.New("--actors and --mermaid select different outputs: use one of them")
			}
			if cmd.Flags().Changed("trace") {
				file, err := traceOutput.create(tracePath)
				if err != nil {
					return fmt.Errorf("--trace: %w", err)
				}
				defer file.Close()
				opts.Trace = file
			}
			if err := ensureTempDir(""); err != nil {
				return failed(err)
			}
			return failed(demo.Run(cmd.Context(), opts, os.Stdout, os.Stderr))
		},
	}
	cmd.Flags().DurationVar(&opts.Hold, "hold", 0, "delay messages from Bob to Carol by this long once the handoff starts")
	cmd.Flags().BoolVar(&opts.Actors, "actors", false, "print what each question, answer, import, export and embargo receives, with a legend")
	cmd.Flags().BoolVar(&opts.Mermaid, "mermaid", false, "print only a Mermaid sequence diagram of the exchange")
	cmd.Flags().StringVar(&tracePath, "trace", "", "write the exchange to this file, as JSON lines")
	return cmd
}

// newHiddenCommand returns a command with which the demo and soak start their processes.
func newHiddenCommand(use, short string, play func(args []string) error) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: positional, Hidden: true,
		RunE: func(_ *cobra.Command, args []string) error { return failed(play(args)) },
	}
}

func newPlayCommand() *cobra.Command {
	return newHiddenCommand("play", "Be one of the demo's processes, on orders from standard input",
		func([]string) error { return demo.Play(os.Stdin, os.Stdout) })
}
