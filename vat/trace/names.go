package trace

import (
	"fmt"
	"strconv"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// maxInterfaces bounds the memory for interfaces that do not exist, which a peer can call.
const maxInterfaces = 4096

// nameMethod returns the names of an interface and its method. Without a schema, it returns their numbers. It reads the schema of each
// interface only once, because schemas are compressed and a tap is called for every message.
func (d *Decoder) nameMethod(interfaceID uint64, methodID uint16) (iface, method string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	methods, isKnown := d.known[interfaceID]
	if !isKnown {
		methods, _ = d.schemas.Methods([]types.Branded{{ID: interfaceID}}) // Without a readable schema, there are no names.
		if len(d.known) < maxInterfaces {
			d.known[interfaceID] = methods
		}
	}
	iface, method = fmt.Sprintf("0x%x", interfaceID), strconv.Itoa(int(methodID))
	for _, m := range methods {
		if m.InterfaceID != interfaceID {
			break // The methods of superclasses come last.
		}
		iface = m.InterfaceName
		if m.MethodID == methodID {
			method = m.MethodName
		}
	}
	return iface, method
}
