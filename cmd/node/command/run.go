package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"go.opentelemetry.io/otel"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/settings"
)

func newRunCommand() *cobra.Command {
	var node *settings.Settings
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a node",
		Long: `Runs a node that joins a cluster and takes part in its service registry.

Each setting can be a flag, an environment variable (VATNODE_NAME, VATNODE_GOSSIP_KEY, ...), or a line in the --config
file, in that order of precedence.

On SIGINT or SIGTERM, or when its terminal closes, the node leaves the cluster, drains calls for up to --grace, and
exits with 0. A second signal stops it immediately. Under nohup or as a service, SIGHUP reloads the --gossip-key and
--allow files. On Windows, stop it with Ctrl-C and reload with "vatnode reload".

To export traces and metrics by OTLP over HTTP, set the standard variables, such as
OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318.`,
		Example: "  vatnode run --name carol --data carol",
		Args:    positional,
		RunE:    func(cmd *cobra.Command, _ []string) error { return runNode(cmd, node) },
	}
	node = settings.Define(cmd.Flags(), vatwork.Config{})
	return cmd
}

// runNode runs a node until a signal ends it, or only checks its settings.
func runNode(cmd *cobra.Command, node *settings.Settings) error {
	// The signals come first, because reading the settings can take long, for example if a host does not resolve.
	ends, reload := []os.Signal{os.Interrupt, syscall.SIGTERM}, make(chan os.Signal, 1)
	defer close(reload)
	if hasTerminal() {
		ends = append(ends, syscall.SIGHUP)
	} else {
		signal.Notify(reload, syscall.SIGHUP)
		defer signal.Stop(reload)
	}
	ctx, stop := signal.NotifyContext(context.WithoutCancel(cmd.Context()), ends...) // The context of cmd ends with each SIGHUP.
	defer stop()

	node.Log = logPipe{os.Stderr, stop}
	cfg, err := node.Load()
	if err != nil {
		return err
	}
	if node.Check {
		if err := cfg.Check(); err != nil {
			return failed(err)
		}
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "ok")
		return err
	}

	log := cfg.Logger
	signal.Ignore(syscall.SIGPIPE) // logPipe ends the node gracefully instead.
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn("telemetry failed", "err", err) }))
	n, err := vatwork.Start(ctx, cfg)
	if err != nil && ctx.Err() != nil {
		log.Info("node stopped while starting", "err", err)
		return nil
	}
	if err != nil {
		return failed(err)
	}
	defer context.AfterFunc(ctx, func() {
		// A terminal that closes sends several SIGHUPs. A second signal of any other kind ends the
		// process.
		signal.Ignore(syscall.SIGHUP)
		signal.Reset(os.Interrupt, syscall.SIGTERM)
	})()
	go reloadOn(reload, n)
	return failed(n.Run(ctx))
}

func reloadOn(signals <-chan os.Signal, n *vatwork.Node) {
	for range signals {
		if err := n.Reload(); err != nil {
			n.Logger().Error("reload failed, keeping the old settings", "err", err)
		}
	}
}

// hasTerminal reports whether this process must end with its terminal. It returns false under
// nohup. Call it before handling SIGHUP.
func hasTerminal() bool {
	if signal.Ignored(syscall.SIGHUP) {
		return false
	}
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		return false
	}
	tty.Close()
	return true
}

// A logPipe writes to standard error. It calls closed when the reader is gone, for example when an
// ssh connection without a terminal breaks.
type logPipe struct {
	io.Writer
	closed func()
}

func (p logPipe) Write(b []byte) (int, error) {
	n, err := p.Writer.Write(b)
	if osutil.IsErrno(err, syscall.EPIPE) {
		p.closed()
	}
	return n, err
}
