package guests

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/node/setting"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// Saved reaches durable objects and saved references. It is nil in programs without package saved, which registers
// itself like a database driver: it imports package vatwork, and programs that don't need it shouldn't link it.
var Saved interface {
	CheckURI(uri string) error
	MaxKeyBytes() int
	Live(n Node, uri string) ref.Ref
	At(n Node, kind, key string) ref.Ref
	Grants(n Node) Store // admits the holders of grants, which need no store
}

// A Node is a vatwork.Finder.
type Node interface {
	Vat() *vat.Vat
	Directory() names.Directory
}

// ErrNoSaved is the error for objects that need Saved.
var ErrNoSaved = errors.New(`durable objects and saved references need a program that imports "github.com/vatwork/vatwork/saved"`)

// scheme is saved.Scheme.
const scheme = "vatwork:"

// An Offer is an address, with the object that its clients get.
type Offer struct {
	Network, Address string
	Object           string // a name, KIND/KEY, or a saved reference's URI, which is a secret
}

// IsURI reports whether the object is a saved reference.
func (o Offer) IsURI() bool { return strings.HasPrefix(o.Object, scheme) }

// parseOffer reads ADDRESS=OBJECT.
func parseOffer(text string) (o Offer, err error) {
	at, object, _ := strings.Cut(text, "=")
	if at == "" || object == "" || strings.Contains(at, scheme) {
		return o, setting.Errorf("{TwoParty}: want ADDRESS=OBJECT, as in 127.0.0.1:4711=greeter")
	}
	address := at
	if !osutil.IsStreamAddress(at) {
		address = "tcp:" + at
	}
	o.Object = object
	o.Network, o.Address, err = osutil.ParseStreamAddress(address)
	switch kind, key, _ := strings.Cut(object, "/"); {
	case err != nil:
	case o.IsURI() && Saved == nil:
		err = ErrNoSaved
	case o.IsURI():
		err = Saved.CheckURI(object)
	case key == "" || Saved == nil || len(key) > Saved.MaxKeyBytes() || names.CheckName(storeapi.GroupName(kind)) != nil:
		err = names.CheckName(object)
	}
	if err != nil {
		return o, setting.Errorf("{TwoParty} %s: %w", at, err)
	}
	return o, nil
}

// TwoParty has the fields of vatwork.Config that concern two-party listeners.
type TwoParty struct {
	Offers              []string // ADDRESS=OBJECT
	Cert, Key, ClientCA string
	IsLoose             bool // other users may have access to the files
	Logger              *slog.Logger
}

// Parse returns the offers. taken lists the node's other addresses: while the node runs, listening would not reveal a conflict.
func (c TwoParty) Parse(taken ...string) (all []Offer, err error) {
	var found []error
	isTaken := map[string]bool{}
	for _, address := range taken {
		isTaken[strings.TrimPrefix(address, "unix:")] = true
	}
	for _, text := range c.Offers {
		o, err := parseOffer(text)
		if err == nil && isTaken[o.Address] && !strings.HasSuffix(o.Address, ":0") {
			err = setting.Errorf("{TwoParty} %s: the settings use this address twice: each object needs its own", o.Address)
		}
		isTaken[o.Address] = true
		all, found = append(all, o), append(found, err)
	}
	return all, setting.Join(found...)
}

// LoadTLS returns the TLS configuration for TCP listeners, or nil if there is no certificate.
func (c TwoParty) LoadTLS() (*tls.Config, error) {
	switch {
	case c.Cert == "" && c.Key == "" && c.ClientCA == "":
		return nil, nil
	case len(c.Offers) == 0:
		return nil, setting.Errorf("{TwoParty} is missing: the certificate is for its addresses")
	case c.Cert == "" || c.Key == "":
		return nil, setting.Errorf("{TwoPartyCert} and {TwoPartyKey} belong together, and {TwoPartyClientCA} needs both")
	}
	err := setting.Join(setting.CheckModes("{TwoPartyKey}", c.Key, c.IsLoose), setting.CheckModes("{TwoPartyClientCA}", c.ClientCA, c.IsLoose))
	if err != nil {
		return nil, err
	}
	secure, err := setting.ServerTLS(c.Cert, c.Key, c.Logger)
	if err != nil {
		return nil, setting.Errorf("{TwoPartyCert} and {TwoPartyKey}: %w", err)
	}
	if c.ClientCA != "" {
		secure.ClientAuth = tls.RequireAndVerifyClientCert
		if secure.ClientCAs, err = setting.CertPool(c.ClientCA); err != nil {
			return nil, setting.Errorf("{TwoPartyClientCA}: %w", err)
		}
	}
	return secure, nil
}

// A Listener is an open offer.
type Listener struct {
	net.Listener
	Offer
}

// Listeners are the open offers of a node.
type Listeners []Listener

// Close closes the listeners.
func (all Listeners) Close() {
	for _, l := range all {
		l.Close()
	}
}

// Listen opens the listeners. It skips an address if isExpected accepts its error. The caller must close the result, even after an error.
func (c TwoParty) Listen(isExpected func(error) bool) (all Listeners, err error) {
	offers, err := c.Parse()
	if err != nil {
		return nil, err
	}
	secure, err := c.LoadTLS()
	if err != nil {
		return nil, err
	}
	for _, o := range offers {
		shown := o.Address
		if o.Network == "unix" {
			shown, o.Address = "unix:"+o.Address, stablePath(o.Address)
		}
		l, err := osutil.ListenStream(o.Network, o.Address)
		if err != nil && isExpected(err) {
			continue
		} else if err != nil {
			return all, setting.ExplainAddress("{TwoParty}", shown, err)
		}
		if at, isTCP := l.Addr().(*net.TCPAddr); isTCP {
			if !at.IP.IsLoopback() && c.ClientCA == "" {
				c.Logger.Warn("anybody who reaches this address can call its object", "address", at.String(), "remedy", "set --two-party-client-ca")
			}
			if secure != nil {
				l = tls.NewListener(l, secure)
			}
		}
		all = append(all, Listener{l, o})
	}
	return all, nil
}

// stablePath returns a socket's absolute path, so that closing removes the right file after the program has changed directory. It keeps
// the relative path if the other is too long for a socket.
func stablePath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil && len(absolute) <= 100 && !strings.HasPrefix(path, "@") {
		return absolute
	}
	return path
}
