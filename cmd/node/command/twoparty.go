package command

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"
	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/osutil"
	"github.com/vatwork/vatwork/internal/osutil/certfile"
	"github.com/vatwork/vatwork/internal/osutil/strict"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// twoParty serves objects to two-party clients, for vatnode run.
type twoParty struct {
	offers              []string // ADDRESS=OBJECT
	cert, key, clientCA string
	listeners           []objectListener
	serving             sync.WaitGroup
}

// An objectListener is a listener with the object that its clients get: a name, KIND/KEY, or a saved reference's URI.
type objectListener struct {
	net.Listener
	object string
}

func (t *twoParty) define(flags *pflag.FlagSet) {
	flags.StringArrayVar(&t.offers, "two-party", nil, "ADDRESS=OBJECT: serve a name, KIND/KEY or the URI of a saved reference "+
		"to clients of plain Cap'n Proto RPC, such as pycapnp, at host:port or unix:path (repeatable)")
	flags.StringVar(&t.cert, "two-party-cert", "", "PEM certificate file that enables TLS on --two-party TCP listeners")
	flags.StringVar(&t.key, "two-party-key", "", "PEM key file for --two-party-cert")
	flags.StringVar(&t.clientCA, "two-party-client-ca", "", "PEM file of CAs; --two-party TCP clients need a certificate from one of them")
}

// listen checks the flags and opens the listeners, before the node joins its cluster. Clients wait until serve.
func (t *twoParty) listen(cfg vatwork.Config) error {
	secure, err := t.loadTLS(cfg)
	if err != nil {
		return err
	}
	for _, offer := range t.offers {
		network, address, object, err := parseOffer(offer)
		if err != nil {
			return err
		}
		l, err := osutil.ListenStream(network, address)
		if err != nil {
			return failed(fmt.Errorf("--two-party %s: %w", address, err))
		}
		if at, isTCP := l.Addr().(*net.TCPAddr); isTCP {
			if !at.IP.IsLoopback() && t.clientCA == "" {
				cfg.Logger.Warn("anybody who reaches this address can call its object", "address", at, "remedy", "set --two-party-client-ca")
			}
			if secure != nil {
				l = tls.NewListener(l, secure)
			}
		}
		t.listeners = append(t.listeners, objectListener{l, object})
	}
	return nil
}

// loadTLS returns the settings of TLS, or nil if there is no certificate.
func (t *twoParty) loadTLS(cfg vatwork.Config) (*tls.Config, error) {
	switch {
	case t.cert == "" && t.key == "" && t.clientCA == "":
		return nil, nil
	case len(t.offers) == 0:
		return nil, errors.New("--two-party is missing: the certificate is for its addresses")
	case t.cert == "" || t.key == "":
		return nil, errors.New("--two-party-cert and --two-party-key belong together, and --two-party-client-ca needs both")
	}
	for _, path := range []string{t.key, t.clientCA} {
		if path != "" && !cfg.LooseModes {
			if err := strict.Check(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // Reading gives a better error.
				return nil, fmt.Errorf("%w (--strict-modes=false skips this check)", err)
			}
		}
	}
	secure, err := certfile.Server(t.cert, t.key, cfg.Logger)
	if err != nil {
		return nil, fmt.Errorf("--two-party-cert and --two-party-key: %w", err)
	}
	if t.clientCA != "" {
		secure.ClientAuth = tls.RequireAndVerifyClientCert
		if secure.ClientCAs, err = certfile.Pool(t.clientCA); err != nil {
			return nil, fmt.Errorf("--two-party-client-ca: %w", err)
		}
	}
	return secure, nil
}

// parseOffer reads ADDRESS=OBJECT. Its errors don't quote a URI, which is a secret.
func parseOffer(text string) (network, address, object string, err error) {
	at, object, _ := strings.Cut(text, "=")
	if at == "" || object == "" || strings.Contains(at, saved.Scheme) {
		return "", "", "", errors.New("--two-party: want ADDRESS=OBJECT, as in 127.0.0.1:4711=greeter")
	}
	if isAddress(at) {
		network, address, err = parseAddress(at)
	} else {
		network, address, err = parseAddress("tcp:" + at)
	}
	switch kind, key, hasKey := strings.Cut(object, "/"); {
	case err != nil:
	case strings.HasPrefix(object, saved.Scheme):
		err = saved.CheckURI(object)
	case !hasKey || key == "" || len(key) > saved.MaxKeyBytes || names.CheckName(storeapi.GroupName(kind)) != nil:
		err = names.CheckName(object)
	}
	if err != nil {
		err = fmt.Errorf("--two-party %s: %w", at, err)
	}
	return network, address, object, err
}

// serve serves the clients until the node closes.
func (t *twoParty) serve(n *vatwork.Node) {
	for _, l := range t.listeners {
		n.Logger().Info("serving two-party clients", "address", l.Addr())
		t.serving.Go(func() {
			x := t.find(n, l.object)
			defer x.Release()
			if err := vatwork.ServeTwoParty(n, l.Listener, x); err != nil {
				n.Logger().Error("no longer serving two-party clients", "address", l.Addr(), "err", err)
			}
		})
	}
}

// find returns a live reference to an object, without waiting. The caller must release it.
func (t *twoParty) find(n *vatwork.Node, object string) capnp.Client {
	kind, key, hasKey := strings.Cut(object, "/")
	switch {
	case strings.HasPrefix(object, saved.Scheme):
		return saved.Live[capnp.Client](n, object)
	case !hasKey:
		return vatwork.Find[capnp.Client](n, object)
	}
	// Names can have slashes, too. As in vatnode call, a name goes before a key, but neither may be there yet.
	promise, resolver := vat.NewPromise[capnp.Client](n.Vat())
	t.serving.Go(func() {
		switch isName, err := awaitNameOrKind(n, object, kind); {
		case err != nil:
			resolver.Reject(err)
		case isName:
			resolver.Fulfill(vatwork.Find[capnp.Client](n, object))
		default:
			resolver.Fulfill(saved.At[capnp.Client](n, kind, key))
		}
	})
	return promise
}

// awaitNameOrKind waits until a name is published, a kind is served, or the node stops.
func awaitNameOrKind(n *vatwork.Node, name, kind string) (isName bool, err error) {
	d := n.Directory()
	defer d.Release()
	ctx, found := context.WithCancel(n.Context())
	defer found()
	var watches sync.WaitGroup
	for _, watched := range []string{name, storeapi.GroupName(kind)} {
		watches.Go(func() {
			for r, err := range names.Watch(ctx, d, watched) { // It fails if the text can be only one of the two.
				if err == nil && r.State == names.Live {
					found()
				}
			}
		})
	}
	watches.Wait()
	r, _ := names.Describe(n.Context(), d, name)
	return r.State != names.Absent, context.Cause(n.Context())
}

// close closes the listeners, and waits for serve. The node must be closed, or not have started.
func (t *twoParty) close() {
	for _, l := range t.listeners {
		l.Close()
	}
	t.serving.Wait()
}
