package saved

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/node/twoparty"
)

// Lets vatwork.Config.TwoParty name durable objects and saved references.
func init() {
	twoparty.Saved.CheckURI, twoparty.Saved.MaxKeyBytes = CheckURI, MaxKeyBytes
	twoparty.Saved.Live = func(node any, uri string) capnp.Client { return Live[capnp.Client](node.(*vatwork.Node), uri) }
	twoparty.Saved.At = func(node any, kind, key string) capnp.Client {
		return At[capnp.Client](node.(*vatwork.Node), kind, key)
	}
}
