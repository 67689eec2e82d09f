package route

import (
	"context"
	"sync"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// Hosts caches references to the nodes that own slots, for frequent calls that need no session. The zero value is empty.
type Hosts struct {
	mu     sync.Mutex
	byNode map[string]storeapi.Host
}

// Call calls f once with the node that probably owns a slot of k. After an error, the next call looks for the owner again.
func (h *Hosts) Call(ctx context.Context, k *Kind, slot int, f func(node string, host storeapi.Host) error) error {
	node, host, err := h.find(ctx, k, slot)
	if err == nil {
		err = f(node, host)
	}
	if err != nil && ctx.Err() == nil {
		k.owners.doubt(slot, node)
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.byNode[node] == host {
			delete(h.byNode, node)
			host.Release() // Other calls that are about to use it fail, too.
		}
	}
	return err
}

func (h *Hosts) find(ctx context.Context, k *Kind, slot int) (node string, host storeapi.Host, err error) {
	if known := k.owners.last(); known.slots != nil {
		h.mu.Lock()
		node, host = known.slots[slot], h.byNode[known.slots[slot]]
		h.mu.Unlock()
		if host.IsValid() {
			return node, host, nil
		}
	}
	// The owner may be stopping, and have work that waits for this call.
	ctx, cancel := context.WithTimeout(k.sequence.WithToken(ctx), patience)
	defer cancel()
	if node, err = k.owner(ctx, slot); err != nil {
		return node, host, err
	}
	h.mu.Lock()
	host = h.byNode[node]
	h.mu.Unlock()
	if host.IsValid() {
		return node, host, nil
	}
	if host, err = k.find(ctx, storeapi.HostName(node)); err != nil {
		return node, host, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if first := h.byNode[node]; first.IsValid() {
		host.Release()
		return node, first, nil
	}
	if h.byNode == nil {
		h.byNode = map[string]storeapi.Host{}
	}
	h.byNode[node] = host
	return node, host, nil
}

// Release empties the cache.
func (h *Hosts) Release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, host := range h.byNode {
		host.Release()
	}
	clear(h.byNode)
}
