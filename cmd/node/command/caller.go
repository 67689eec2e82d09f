package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3/exc"
	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// A caller is a command that uses an object: one that a node finds by its name, that of a saved reference, or one at the address of a server.
type caller struct {
	catalog
	key        string         // path of the key file, for a saved reference without a node; "" for a new key
	tls        clientTLS      // for a two-party server
	isWatching bool           // print the calls of callbacks
	metadata   []string       // of calls, as KEY=VALUE
	callbacks  sync.WaitGroup // callbacks that the object can still call
}

// A target is an object that can be called.
type target struct {
	object     ref.Ref         // borrowed
	interfaces []types.Branded // empty if not known yet
}

// command completes cmd: it runs use with the object that the first argument names.
func (x *caller) command(cmd *cobra.Command, use func(context.Context, target) error) *cobra.Command {
	withVia(newQuery(cmd, nil))
	cmd.RunE = func(cmd *cobra.Command, args []string) error { // Not all objects need a node.
		x.query = queryOf(cmd)
		return x.with(cmd.Context(), args[0], use)
	}
	cmd.Flags().StringVar(&x.key, "key", "", "client key file, for a saved reference that is restricted to certain vats")
	cmd.Flags().StringVar(&x.file, "schema", "", "the object's schema: a .capnp file, or the output of \"vatgen compile -o-\"")
	cmd.Flags().StringArrayVarP(&x.imports, "import-path", "I", nil, "directory to search for absolute imports in --schema")
	x.tls.define(cmd.Flags())
	return cmd
}

// with calls use with the object that name stands for.
func (x *caller) with(ctx context.Context, name string, use func(context.Context, target) error) error {
	name, err := orFromFile(name)
	if err != nil {
		return err
	}
	name = trimLink(name)
	useObject := func(c ref.Ref) error { // takes ownership of c
		defer c.Release()
		if err := x.readFile(); err != nil {
			return err
		}
		interfaces, err := x.identify(ctx, c)
		if err != nil && osutil.IsStreamAddress(name) {
			return x.tls.explain(err)
		} else if err != nil {
			return err
		}
		return use(ctx, target{c, interfaces})
	}
	metadata, err := parseMetadata(x.metadata)
	if err != nil {
		return err
	}
	switch {
	case osutil.IsStreamAddress(name):
		network, address, err := osutil.ParseStreamAddress(name)
		if err != nil {
			return err
		}
		if len(metadata) > 0 {
			return fmt.Errorf("--metadata: the server at %s gets none; nodes do", name)
		}
		secure, err := x.tls.load()
		if err != nil {
			return err
		}
		return failed(x.withServer(ctx, network, address, secure, useObject))
	case x.tls.isWanted():
		return errors.New("--tls is for the address of a two-party server, as in tcp:127.0.0.1:4711")
	case x.data == "" && strings.HasPrefix(name, saved.Scheme):
		return failed(x.withLink(ctx, name, metadata, useObject))
	case x.key != "":
		return errors.New("--key is for the URI of a saved reference, without --data: otherwise the node makes the calls, with its own key")
	case x.data == "" && addressIn(name) != "":
		return fmt.Errorf("%q is a name here, and --data, the data directory of a node that knows names, is missing: for the server at that address give %s",
			name, addressIn(name))
	}
	return x.connect(ctx, func(ctx context.Context) error {
		if len(metadata) > 0 {
			if err := x.node.SetMetadata(ctx, metadata); err != nil {
				return plain(err)
			}
		}
		c, err := x.lookup(ctx, name)
		if err != nil {
			return err
		}
		return useObject(c)
	})
}

// parseMetadata returns the keys and values of --metadata in turn.
func parseMetadata(flags []string) (pairs []string, err error) {
	for _, m := range flags {
		text, err := orFromFile(m)
		if err != nil {
			return nil, fmt.Errorf("--metadata: %w", err)
		}
		key, value, hasValue := strings.Cut(text, "=")
		if key == "" || !hasValue {
			return nil, fmt.Errorf("--metadata %q: want KEY=VALUE, as in --metadata tenant=7", m)
		}
		pairs = append(pairs, key, value)
	}
	return pairs, nil
}

// withServer gives use the bootstrap capability of a Cap'n Proto server.
func (x *caller) withServer(ctx context.Context, network, address string, secure *tls.Config, use func(ref.Ref) error) error {
	v, err := control.NewVat(vat.Config{HideSchemas: true})
	if err != nil {
		return err
	}
	dialing, cancel := x.bounded(ctx)
	defer cancel()
	c, err := v.DialTwoPartyTLS(dialing, network, address, secure)
	if err != nil {
		return errors.Join(&exc.Exception{Type: exc.Disconnected, Cause: x.tls.explain(err)}, kernel.Of(v).Abort())
	}
	return cmp.Or(use(vat.FromClient[ref.Ref](v, c)), kernel.Of(v).Abort())
}

// withLink gives use the object of a saved reference, without a node on this machine.
func (x *caller) withLink(ctx context.Context, uri string, metadata []string, use func(ref.Ref) error) error {
	dialing, cancel := x.bounded(ctx)
	defer cancel()
	c, client, err := saved.Dial[ref.Ref](dialing, uri, func(cfg *vatwork.ClientConfig) {
		cfg.Name, cfg.Key, cfg.Logger, cfg.Metadata = "vatnode", x.key, slog.New(slog.DiscardHandler), map[string]string{}
		for pair := range slices.Chunk(metadata, 2) {
			cfg.Metadata[pair[0]] = pair[1]
		}
	})
	if err != nil {
		return err
	}
	return cmp.Or(use(c), client.Close())
}

// lookup returns the object of a published name, a key or a saved reference. The caller must release it.
func (x *caller) lookup(whole context.Context, name string) (ref.Ref, error) {
	if !x.node.IsValid() {
		return ref.Ref{}, fmt.Errorf("%s: only an object that has a name itself can be given capabilities by their names", name)
	}
	ctx, cancel := x.bounded(whole)
	defer cancel()
	name = trimLink(name)
	if strings.HasPrefix(name, saved.Scheme) { // The node restores a link, so it must be one of the vats that may use it.
		c, err := saved.Restore[ref.Ref](ctx, x, name)
		return c, plain(err)
	}
	if _, err := x.describe(ctx, name); err != nil {
		if at := addressIn(name); at != "" {
			return ref.Ref{}, fmt.Errorf("%w; give %s for the server at that address", err, at)
		}
		if kind, _, isKey := strings.Cut(name, "/"); isKey && x.wait > 0 {
			x.awaitKind(ctx, kind)
		}
		ctx, cancel := x.bounded(whole) // The wait may have used up the time.
		defer cancel()
		return x.lookupKey(ctx, name, err)
	}
	c, err := names.Lookup[ref.Ref](ctx, x.directory, name)
	return c, plain(err)
}
