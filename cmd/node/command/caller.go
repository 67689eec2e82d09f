package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/types"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/settings"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// A caller is a command that uses an object: one that a node finds by its name, or one at the address of a server.
type caller struct {
	*query
	catalog    catalog
	via        string   // member to ask for names; "" for the node itself
	key        string   // path of the key file, for a saved reference without a node; "" for a new key
	isWatching bool     // print the calls of callbacks
	metadata   []string // the metadata of calls, as KEY=VALUE

	node      control.Control // borrowed; null if the object is at an address
	directory names.Directory // the directory of node
	callbacks sync.WaitGroup  // callbacks that the object can still call
}

func newCaller() *caller {
	q := &query{}
	return &caller{query: q, catalog: catalog{query: q}}
}

// A target is an object that can be called.
type target struct {
	client     capnp.Client    // borrowed
	interfaces []types.Branded // empty if not known yet
}

// command completes cmd: it runs use with the object that the first argument names.
func (x *caller) command(cmd *cobra.Command, use func(ctx context.Context, on target, args []string) error) *cobra.Command {
	x.query.command(cmd, nil)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		x.out, x.log = cmd.OutOrStdout(), cmd.ErrOrStderr()
		return x.with(cmd, args, use)
	}
	cmd.Flags().StringVar(&x.via, "via", "", "look the name up at this member, and not at the node itself")
	cmd.Flags().StringVar(&x.key, "key", "", "key file of this command, for a saved reference that is only for certain vats")
	cmd.Flags().StringVar(&x.catalog.file, "schema", "", "file with the schema of the object: NAME.capnp, or what \"vatgen compile -o-\" has made of it")
	cmd.Flags().StringArrayVarP(&x.catalog.imports, "import-path", "I", nil, "folder of files that the one of --schema imports by a path with a slash in front")
	return cmd
}

// with calls use with the object that args[0] names.
func (x *caller) with(cmd *cobra.Command, args []string, use func(ctx context.Context, on target, args []string) error) error {
	if network, address, isAddress := parseAddress(args[0]); isAddress {
		if _, _, err := net.SplitHostPort(address); network == "tcp" && err != nil {
			return fmt.Errorf("%s: want a host and a port, as in tcp:127.0.0.1:4711", args[0])
		}
		if err := x.check(); err != nil {
			return err
		}
		if len(x.metadata) > 0 {
			return fmt.Errorf("--metadata: the server at %s gets none; nodes do", args[0])
		}
		return failed(x.dialServer(cmd.Context(), network, address, func(c capnp.Client) error {
			return x.withObject(cmd.Context(), c, args, use)
		}))
	}
	hasNode := cmp.Or(x.data, os.Getenv(settings.Variable("data"))) != ""
	if strings.HasPrefix(strings.TrimSpace(args[0]), saved.Scheme) && !hasNode {
		if err := x.check(); err != nil {
			return err
		}
		return failed(x.withLink(cmd.Context(), args, use))
	}
	if x.key != "" {
		return errors.New("--key is for the URI of a saved reference, without --data: otherwise the node makes the calls, with its own key")
	}
	if at := addressIn(args[0]); at != "" && !hasNode {
		return fmt.Errorf("%q is a name here, and --data, the folder of a node that knows names, is missing: for the server at that address give %s", args[0], at)
	}
	return x.ask(cmd.Context(), args, func(ctx context.Context, node control.Control, args []string) (err error) {
		x.node = node
		if err = setMetadata(ctx, node, x.metadata); err != nil {
			return err
		}
		if x.directory, err = directory(ctx, node, x.via); err != nil {
			return err
		}
		defer x.directory.Release()
		c, err := x.lookup(ctx, args[0])
		if err != nil {
			return err
		}
		return x.withObject(ctx, c, args, use)
	})
}

// Vat implements vatwork.Finder.
func (x *caller) Vat() *vat.Vat { return x.query.vat }

// Directory implements vatwork.Finder.
func (x *caller) Directory() names.Directory { return x.directory.AddRef() }

// setMetadata attaches metadata, each as KEY=VALUE, to the calls that go through the node.
func setMetadata(ctx context.Context, node control.Control, metadata []string) error {
	if len(metadata) == 0 {
		return nil
	}
	pairs := make([]string, 0, 2*len(metadata))
	for _, x := range metadata {
		key, value, _ := strings.Cut(x, "=")
		pairs = append(pairs, key, value)
	}
	return plain(node.SetMetadata(ctx, pairs))
}

// parseAddress returns the server address in NAME, if NAME is an address.
func parseAddress(name string) (network, address string, isAddress bool) {
	network, address, _ = strings.Cut(name, ":")
	return network, address, network == "unix" || network == "tcp"
}

// addressIn returns the address of a server that name probably stands for, such as tcp:HOST:PORT for HOST:PORT, or
// "".
func addressIn(name string) string {
	if _, port, err := net.SplitHostPort(name); err == nil && port != "" && strings.Trim(port, "0123456789") == "" {
		return "tcp:" + name
	}
	if file, err := os.Stat(name); err == nil && file.Mode().Type() == fs.ModeSocket {
		return "unix:" + name
	}
	return ""
}

// dialServer calls use with the bootstrap capability of a Cap'n Proto server. use takes ownership of the capability.
func (x *caller) dialServer(ctx context.Context, network, address string, use func(capnp.Client) error) error {
	at, err := transport.ListenPlain("", "vatnode-command", transport.Config{})
	if err != nil {
		return err
	}
	v, err := vat.New(vat.Config{Network: at, HideSchemas: true})
	if err != nil {
		return errors.Join(err, at.Close())
	}
	dialing, cancel := x.bounded(ctx)
	defer cancel()
	c, err := v.DialTwoParty(dialing, network, address)
	if err != nil {
		err = &exc.Exception{Type: exc.Disconnected, Cause: err}
	} else {
		err = use(c)
	}
	if closed := v.Close(); err == nil {
		err = closed
	}
	return err
}

// withObject calls use with c and the interfaces of c. It takes ownership of c.
func (x *caller) withObject(ctx context.Context, c capnp.Client, args []string, use func(context.Context, target, []string) error) error {
	defer c.Release()
	if err := x.catalog.readFile(); err != nil {
		return err
	}
	interfaces, err := x.catalog.identify(ctx, c)
	if err != nil {
		return err
	}
	return use(ctx, target{c, interfaces}, args)
}

// lookup returns the object of a published name or a saved reference. The caller must release it.
func (x *caller) lookup(ctx context.Context, name string) (capnp.Client, error) {
	if !x.node.IsValid() {
		return capnp.Client{}, fmt.Errorf("%s: only an object that has a name itself can be given capabilities by their names", name)
	}
	ctx, cancel := x.bounded(ctx)
	defer cancel()
	if strings.HasPrefix(name, saved.Scheme) {
		return x.restore(ctx, name)
	}
	if _, err := describe(ctx, x.directory, name); err != nil {
		if at := addressIn(name); at != "" {
			return capnp.Client{}, fmt.Errorf("%w; give %s for the server at that address", err, at)
		}
		return x.lookupKey(ctx, name, err)
	}
	c, err := names.Lookup[capnp.Client](ctx, x.directory, name)
	return c, plain(err)
}
