package vat

import (
	"cmp"
	"errors"
	"log/slog"
	"reflect"
	"slices"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Directory knows the addresses of vats. cluster.Node implements it. Its methods are called
// concurrently, and must not block.
type Directory interface {
	// Addresses returns the addresses of a vat, the best first, or none if it is not known.
	Addresses(transport.VatID) []string
}

// Config has the settings of a vat. New copies it. Only Network is required.
type Config struct {
	// Network connects the vat to others, for example transport.ListenTLS. After New has succeeded,
	// the vat owns it, and Close closes it.
	Network transport.Network

	// Directory finds the addresses of other vats. With nil, they must be given to Vat.Bootstrap,
	// or come with a handoff.
	Directory Directory

	// Offer is the bootstrap capability: the object that every connecting vat gets. Without one, peers only get the objects that this
	// vat passes to them.
	Offer ref.Object

	// OfferBy replaces Offer if making the object needs the vat, as Spawn does. New calls it once, before the first peer is served,
	// and returns its error.
	OfferBy func(*Vat) (ref.Object, error)

	// OfferFor replaces Offer if each peer gets an object of its own, so that methods know who calls. It may return null. peer has
	// proven its id, unless peer.IsTwoParty. A peer that asks again gets the same object as long as it holds it. OfferFor must not
	// block or call the vat.
	OfferFor func(peer transport.VatID) ref.Object

	// EarlyReturn lists the methods that may return promises before they run.
	EarlyReturn []EarlyReturn

	// ForwardCalls applies to calls of peers on a promise of this vat that resolves to an object in
	// another vat. If it is set, the results go from that vat to the caller directly. Otherwise
	// they come back through this vat. See "Call forwarding" in the documentation of the package.
	ForwardCalls bool

	// ServerInterceptors surround the methods of the objects of this vat, and ClientInterceptors the calls
	// that it sends. The first one surrounds the others.
	ServerInterceptors []ServerInterceptor
	ClientInterceptors []ClientInterceptor

	// CallHooks are called for each call that this vat sends, in this order, before ClientInterceptors.
	CallHooks []CallHook

	// Schemas registers the schemas that the vat shows to everybody who can call its objects. Tools such as `vatnode call` need
	// them to call methods by name. Use the generated function RegisterSchema. See also Vat.AddSchemas.
	Schemas []func(*schemas.Registry)

	// HideSchemas hides the schemas, and even which interfaces an object has.
	HideSchemas bool

	// Limits bounds what peers and local code can make the vat hold. Zero fields have the values of
	// DefaultLimits.
	Limits Limits

	// TwoParty applies to connections of ServeTwoParty and DialTwoParty. Only its Limits and Wrap
	// are used.
	TwoParty transport.Config

	// Logger gets the faults of peers and of the vat. nil means slog.Default.
	Logger *slog.Logger

	// OnHandoff is called each time this vat has tried to pick up a capability of a third vat. It must
	// not block. nil means none.
	OnHandoff func(HandoffEvent)

	// Tap is called for each RPC message that is sent or received, in order for each peer and
	// direction. It must not block or call the vat. nil means none.
	Tap func(TapEvent)

	// Programs with the code of capnpc-go set one of these in place of Offer, OfferBy or OfferFor. The vat takes ownership of the client.
	Bootstrap    capnp.Client
	Serve        func(*Vat) (capnp.Client, error)
	BootstrapFor func(peer transport.VatID) capnp.Client
}

func (c Config) validate() error {
	if c.Network == nil {
		return errors.New("vat: Config.Network is nil: give it one, for example transport.ListenTLS")
	}
	if hasNil(c.ServerInterceptors) || hasNil(c.ClientInterceptors) || hasNil(c.CallHooks) {
		return errors.New("vat: Config has an interceptor that is nil")
	}
	if hasNil(c.Schemas) {
		return errors.New("vat: Config.Schemas: " + nilSchema)
	}
	return cmp.Or(c.validateOffer(), c.Limits.Validate())
}

// hasNil reports whether one of the functions is nil.
func hasNil[Func any](functions []Func) bool {
	return slices.ContainsFunc(functions, func(f Func) bool { return reflect.ValueOf(f).IsNil() })
}
