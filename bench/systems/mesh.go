package systems

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

// A Mesh is a ring of vats in this process. Each vat is a broker, which passes on capabilities that the next vat hosts.
// Each vat also asks the brokers of the vats after it. The methods of a Mesh may be called from any goroutine.
type Mesh struct {
	vats    Held[*vat.Vat]
	brokers []object // as all vats see their first brokers, then all their second, and so on
	next    atomic.Uint64
}

// maxBrokers limits how many brokers each vat asks, so that the number of sessions grows only linearly with the vats.
const maxBrokers = 4

// NewMesh makes a mesh of at least three vats, and opens all its sessions. The caller must close it.
func NewMesh(ctx context.Context, vats int) (*Mesh, error) {
	m := &Mesh{}
	err := m.start(ctx, vats)
	if err == nil {
		err = m.Stock(ctx, vats*maxBrokers)
	}
	for range len(m.brokers) {
		if err == nil {
			err = m.Handoff(ctx, nil)
		}
	}
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

// start starts the vats, and connects each to the next host and to its brokers.
func (m *Mesh) start(ctx context.Context, vats int) error {
	peers, addrs := make([]*peer, vats), make([]string, vats)
	for i := range vats {
		peers[i] = newHost()
		v, addr, err := vatwork{}.start(TCP, vat.Config{Offer: wire.NewPeer(peers[i])})
		if err != nil {
			return err
		}
		m.vats, addrs[i] = append(m.vats, v), addr
	}
	at := func(i, other int) wire.Peer { return bootstrap[wire.Peer](ctx, m.vats[i], addrs[other%vats]) }
	for i, p := range peers {
		if err := p.use(ctx, m.vats[i], at(i, i+1)); err != nil {
			return err
		}
	}
	for k := range min(maxBrokers, vats-2) {
		for i := range vats {
			m.brokers = append(m.brokers, object{at(i, i+k+1), none})
		}
	}
	return nil
}

// Stock prepares for n handoffs.
func (m *Mesh) Stock(ctx context.Context, n int) error {
	for _, b := range m.brokers[:len(m.vats)] { // each broker once
		if err := b.Stock(ctx, n/len(m.vats)+2); err != nil {
			return err
		}
	}
	return nil
}

// Handoff makes the next vat ask one of its brokers for a capability of a third vat, call it, and release it.
func (m *Mesh) Handoff(ctx context.Context, data []byte) error {
	return Handoff(ctx, m.brokers[m.next.Add(1)%uint64(len(m.brokers))], data)
}

// Close closes all vats.
func (m *Mesh) Close() error { return m.vats.Close() }
