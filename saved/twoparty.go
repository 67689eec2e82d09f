package saved

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/node/guests"
)

func init() { guests.Saved = forGuests{} }

// forGuests lets vatwork.Config.TwoParty name durable objects and saved references.
type forGuests struct{}

func (forGuests) CheckURI(uri string) error { return CheckURI(uri) }
func (forGuests) MaxKeyBytes() int          { return MaxKeyBytes }

func (forGuests) Live(n guests.Node, uri string) capnp.Client { return Live[capnp.Client](n, uri) }

func (forGuests) At(n guests.Node, kind, key string) capnp.Client {
	return At[capnp.Client](n, kind, key)
}
