package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/cmd/node/internal/soak"
	"github.com/vatwork/vatwork/internal/base/osutil"
)

const soakTitle = "# A soak test\n"

// soakHeading begins the report.
const soakHeading = soakTitle + "\nWritten by `vatnode soak --for %v --every %v --workers %d --report FILE`.\n\n" +
	"The calls of a killed process were counted just before it was killed, so the last ones are missing.\n\n"

func newSoakCommand() *cobra.Command {
	var o soak.Options
	var file string
	cmd := &cobra.Command{
		Use:   "soak",
		Short: "Stress-test handoffs under process and network failures",
		Long: `Runs three processes that hand references to each other and call them. Every few seconds, a process is killed or paused,
or a connection is cut or stalled. The report counts calls by outcome, and compares memory and goroutines at the start
and end. The test fails if a call arrives twice, arrives out of order, or never returns.

Windows can't pause processes, so connections stall more often there instead.`,
		Args: positional,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.For <= 0 || o.Every <= 0 || o.Workers <= 0 {
				return fmt.Errorf("--for %v --every %v --workers %d: want more than zero for each", o.For, o.Every, o.Workers)
			}
			if err := ensureTempDir(""); err != nil {
				return failed(err)
			}
			return failed(runSoak(cmd.Context(), o, file, cmd.OutOrStdout(), cmd.ErrOrStderr()))
		},
	}
	cmd.Flags().DurationVar(&o.For, "for", time.Minute, "duration of the test")
	cmd.Flags().DurationVar(&o.Every, "every", 5*time.Second, "time between faults")
	cmd.Flags().IntVar(&o.Workers, "workers", 8, "number of callers in each process")
	cmd.Flags().StringVar(&file, "report", "", "write the report to this `file`, as Markdown")
	return cmd
}

func runSoak(ctx context.Context, o soak.Options, file string, out, log io.Writer) error {
	if file != "" {
		if err := reportOutput.check(file); err != nil { // Fail before a long test, not after it.
			return err
		}
	}
	o.Log = log
	result, err := soak.Run(ctx, o)
	if err != nil {
		return err
	}
	if file != "" {
		if err := reportOutput.check(file); err != nil {
			return err
		}
		if err := osutil.Overwrite(file, fmt.Appendf(nil, soakHeading+"%s", o.For, o.Every, o.Workers, result.Markdown())); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(out, result.Markdown()); err != nil {
		return err
	}
	if n := len(result.Violations); n > 0 {
		return fmt.Errorf("soak: %d violations", n)
	}
	return nil
}

func newSoakVatCommand() *cobra.Command {
	return newHiddenCommand("soak-vat NAME DIR", "Be one of soak's processes",
		func(args []string) error { return soak.Play(args[0], args[1], os.Stdin, os.Stdout) })
}
