package api

import (
	"bytes"
	"sync"
	"testing"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A rawPeer is a peer whose messages the test writes and reads one by one.
type rawPeer struct {
	t     *testing.T
	conn  transport.Conn
	codec *wire.Codec
	asked uint32
}

// dialRaw connects a peer to a vat. n is closed at the end of the test.
func dialRaw(t *testing.T, n transport.Network, to *vat.Vat) *rawPeer {
	t.Helper()
	conn, err := n.Dial(t.Context(), to.ID(), to.Addrs())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); n.Close() })
	return &rawPeer{t: t, conn: conn, codec: &wire.Codec{Self: rpc.VatID(n.LocalID()), Capabilities: 10}}
}

// dialRaw connects a peer of a world to one of its vats.
func (w *world) dialRaw(name string, to *member) *rawPeer {
	w.Helper()
	n, err := w.memory.Vat(name, transport.Config{})
	if err != nil {
		w.Fatal(err)
	}
	return dialRaw(w.T, n, to.Vat)
}

func (p *rawPeer) send(m rpc.Message) {
	p.t.Helper()
	frame, err := p.codec.Append(nil, &m)
	if err == nil {
		err = p.conn.WriteFrames([][]byte{frame})
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// receive returns the next message of a kind, and skips others.
func (p *rawPeer) receive(kind rpc.Kind) rpc.Message {
	p.t.Helper()
	for {
		frame, err := p.conn.ReadFrame()
		var m rpc.Message
		if err == nil {
			err = p.codec.Decode(frame, &m)
		}
		if err != nil {
			p.t.Fatal(err)
		}
		if m.Kind == kind {
			return m
		}
	}
}

// ask sends a question, and waits for its Return.
func (p *rawPeer) ask(m rpc.Message) rpc.Message {
	p.t.Helper()
	p.asked++
	m.ID = p.asked
	p.send(m)
	for {
		if r := p.receive(rpc.Return); r.ID == m.ID {
			return r
		}
	}
}

// A lockedBuffer is a log that is written while it is read.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

// take returns what was written since the last time.
func (b *lockedBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.buf.Reset()
	return b.buf.String()
}
