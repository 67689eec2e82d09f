package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// explainMismatch returns err, the reason why m was refused. If the object doesn't have the interface of m, it adds the object's
// vat and interfaces, as a private part that outsiders don't get.
func (m *Incoming) explainMismatch(err error) error {
	b, wanted := m.binding, m.call.Method
	switch {
	case !capnp.IsUnimplemented(err):
		return err
	case b.e.Describe == nil: // The vat hides its interfaces.
		return err
	case !wanted.FollowsStreams(): // Such probes expect the refusal.
		return err
	}
	ids := b.Interfaces()
	if len(ids) == 0 || slices.Contains(ids, wanted.Interface) {
		return err
	}
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = cmp.Or(b.withNames(b.e, capnp.Method{InterfaceID: id}).InterfaceName, fmt.Sprintf("@%#x", id))
	}
	return fmt.Errorf("%w: %w", err, errcode.Private(fmt.Errorf("the object at %s implements %s", b.e.VatName, strings.Join(names, ", "))))
}
