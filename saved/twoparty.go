package saved

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/node/guests"
)

// Lets vatwork.Config.TwoParty name durable objects and saved references.
func init() {
	guests.Saved.CheckURI, guests.Saved.MaxKeyBytes = CheckURI, MaxKeyBytes
	guests.Saved.Live = func(node any, uri string) capnp.Client { return Live[capnp.Client](node.(*vatwork.Node), uri) }
	guests.Saved.At = func(node any, kind, key string) capnp.Client {
		return At[capnp.Client](node.(*vatwork.Node), kind, key)
	}
}
