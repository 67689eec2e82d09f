package systems

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// PassOn starts three vats in this process. The first gets the object of the Vatwork server at host, and may narrow the reference. Each
// of the others gets the reference from the vat before it. The caller is in the last vat.
func PassOn(ctx context.Context, host string, isNarrowed bool) (Caller, error) {
	var vats Held[*vat.Vat]
	var to wire.Peer
	for from := host; len(vats) < 3; {
		v, addr, err := vatwork{}.start(TCP, vat.Config{OfferBy: func(v *vat.Vat) (_ ref.Object, err error) {
			to = bootstrap[wire.Peer](ctx, v, from)
			if isNarrowed && from == host {
				to, _, err = vat.Narrow(ctx, v, to, vat.Only(wire.EchoMethods, "echo"))
				return to, err
			}
			return to, to.Resolve(ctx)
		}})
		if err != nil {
			return nil, errors.Join(err, vats.Close())
		}
		vats, from = append(vats, v), addr
	}
	if at := vat.HostOf(vats[2], to); !strings.HasPrefix(host, string(at)+"|") {
		return nil, errors.Join(fmt.Errorf("calls go to %s, and not to the host", at), vats.Close())
	}
	return object{to, vats.Close}, nil
}
