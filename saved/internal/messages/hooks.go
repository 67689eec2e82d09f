package messages

import (
	"context"
	"fmt"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/capability/meter"
	"github.com/vatwork/vatwork/internal/lifecycle/parts"
	"github.com/vatwork/vatwork/vat/ref"
)

// refresh runs the node's CallHooks again for a message that an interceptor has refused, because what they added may have
// expired. It returns the message for one attempt, with the metadata that they don't set, and with its idempotency key.
func (c *Courier) refresh(ctx context.Context, body []byte, interfaceName string) (_ []byte, err error) {
	var m storeapi.Message
	if err := ref.Unmarshal(body, &m); err != nil || !m.HasPassedHooks { // The receiver's node reports that, or runs its own hooks.
		return body, nil
	}
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("a call hook panicked: %v", reason)
		}
	}()
	method := capnp.Method{
		InterfaceID: m.InterfaceID, MethodID: m.Ordinal,
		InterfaceName: interfaceName, MethodName: m.Method[strings.LastIndexByte(m.Method, '.')+1:],
	}
	stored, key := splitKey(m.Metadata)
	m.Metadata, _ = splitKey(parts.Of(c.Vat).RunHooks(meter.TraceIn(stored).AddTo(ctx), method, stored))
	if !fits(m.Metadata, maxWithHooks, maxBytesWithHooks) {
		return nil, fmt.Errorf("call hooks have added too much metadata: a message can have %d keys and %d bytes", maxWithHooks, maxBytesWithHooks)
	}
	if key != "" {
		m.Metadata = append(m.Metadata, capability.IdempotencyHeader, key)
	}
	return ref.Marshal(&m)
}
