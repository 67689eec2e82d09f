package flood

import (
	"io"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// deluges are floods that go far beyond the default limits of a vat. most is how much memory each
// may take. Without the limit, it would take several times as much.
var deluges = map[string]struct {
	most  int // MiB by which the memory of the process may grow during the flood
	flood func(*flooded)
}{
	"calls that never return": {256, func(f *flooded) {
		f.send(24_000, func(i uint32) []byte { return call(i, object, methodWait, nil) })
	}},
	"calls with big parameters": {128, func(f *flooded) {
		data := make([]byte, 1<<20)
		f.send(400, func(i uint32) []byte { return call(i, object, methodWait, data) })
	}},
	"capability tables of imports": {256, func(f *flooded) {
		f.send(100, func(i uint32) []byte {
			return call(i, object, methodWait, nil, manyCaps(4000, func(j int) func(rpc.CapDescriptor) {
				return senderHosted(4000*i + uint32(j))
			})...)
		})
	}},
	"capability tables of exports": {128, func(f *flooded) {
		own := manyCaps(4000, func(int) func(rpc.CapDescriptor) { return receiverHosted })
		f.send(300, func(i uint32) []byte { return call(i, object, methodWait, nil, own...) })
	}},
	"capability tables of answers": {128, func(f *flooded) {
		f.send(2000, func(i uint32) []byte { return call(i, object, methodWait, nil) })
		f.send(6000, func(i uint32) []byte {
			return call(2000+i, object, methodWait, nil, manyCaps(50, func(j int) func(rpc.CapDescriptor) {
				return receiverAnswer(i%2000, uint16(j))
			})...)
		})
	}},
	"Bootstraps": {256, func(f *flooded) { f.send(70_000, bootstrap) }},
	"Provides":   {256, func(f *flooded) { f.send(24_000, func(i uint32) []byte { return provide(i, "alice") }) }},
	"Accepts":    {128, func(f *flooded) { f.send(24_000, func(i uint32) []byte { return accept(i, "alice") }) }},
	"pipelined calls": {128, func(f *flooded) {
		f.send(1, func(uint32) []byte { return call(1<<20, object, methodWait, nil) })
		f.send(24_000, func(i uint32) []byte { return call(i, answer(1<<20), methodWait, nil) })
	}},
	"Disembargoes": {64, func(f *flooded) {
		f.send(1, func(uint32) []byte { return keepFor(1<<20, "alice", 1) })
		f.send(100_000, func(i uint32) []byte {
			return disembargo(question(1<<20), func(c rpc.Disembargo_context) { check(c.SetAccept(nonce(i))) })
		})
	}},
}

// During a flood by one peer, a vat uses a bounded amount of memory, and serves others. When the
// peer has gone, the vat has freed the memory.
func TestHeapUnderFlood(t *testing.T) {
	skipHeap(t)
	for name, x := range deluges {
		t.Run(name, func(t *testing.T) {
			f := newFlooded(t)
			before := inUse()
			x.flood(f)
			f.mallory.send(message(func(m rpc.Message) { must(m.NewJoin()) }))
			f.mallory.awaitCount("unimplemented", 1) // After this answer, or an Abort, carol has handled everything.
			f.other.served()
			held := (inUse() - before) >> 20
			t.Logf("%d MiB were sent, %d MiB are held; %v; %+v", f.sent>>20, held, f.carol.Exceeded(), f.carol.Tables())
			if held > x.most {
				t.Errorf("%d MiB are held, want at most %d", held, x.most)
			}
			if len(f.carol.Exceeded()) == 0 {
				t.Error("no limit was exceeded")
			}
			f.end()
			// protoactor may keep a pointer to the last child that has stopped: a session with the
			// actors of 24,000 entries.
			rest := (inUse() - before) >> 20
			for end := time.Now().Add(10 * time.Second); rest > 24 && time.Now().Before(end); rest = (inUse() - before) >> 20 { // methods still return
				time.Sleep(10 * time.Millisecond)
			}
			if rest > 24 {
				t.Errorf("%d MiB are held after the peer has gone", rest)
			}
		})
	}
}

// If a peer makes calls and does not read the answers, its connection ends when
// Limits.MaxQueuedBytes are queued. A session never stops reading and answering, so nothing else
// bounds the queue.
func TestHeapForAPeerThatDoesNotRead(t *testing.T) {
	skipHeap(t)
	f := newFlooded(t)
	before := inUse()
	network := must(transport.ListenPlain("", "deaf", transport.Config{}))
	defer network.Close()
	conn := must(network.Dial(t.Context(), f.carol.ID(), f.addrs))
	defer conn.Close()
	// The vat sends an unknown message back, and keeps nothing of it.
	echoed := message(func(m rpc.Message) {
		join := must(m.NewJoin())
		check(join.SetKeyPart(must(capnp.NewData(join.Segment(), make([]byte, 1<<16))).ToPtr()))
	})
	most := 0
	for i, err := 1, error(nil); err == nil; i++ {
		if err = conn.WriteFrames([][]byte{echoed}); i%512 == 0 {
			most = max(most, inUse()-before)
		}
	}
	t.Logf("%d MiB were held at most", most>>20)
	if most>>20 > 384 {
		t.Errorf("%d MiB were held, want at most 384", most>>20)
	}
	for f.carol.Exceeded()["MaxQueuedBytes"] == 0 {
		f.other.served() // until the session has noticed the end of the connection
	}
	f.end()
}

// skipHeap skips a test that measures the heap, unless long tests are on and the race detector is
// off.
func skipHeap(t *testing.T) {
	longtests.Only(t)
	if raceDetector {
		t.Skip("the race detector takes memory of its own")
	}
}

// A flooded is a vat with the default limits. It uses TCP, so messages on their way are not in the
// heap.
type flooded struct {
	t       *testing.T
	target  *target
	carol   *vat.Vat
	mallory *peer
	other   *peer
	addrs   []string
	sent    int
}

func newFlooded(t *testing.T) *flooded {
	f := &flooded{t: t, target: &target{}}
	listen := func(addr, name string) transport.Network {
		return must(transport.ListenPlain(addr, name, transport.Config{Name: name}))
	}
	network := listen("127.0.0.1:0", "carol")
	f.carol = must(vat.New(vat.Config{
		Network:   network,
		Bootstrap: capnp.Client(testapi.Probe_ServerToClient(f.target)),
		Logger:    slog.New(slog.NewTextHandler(io.Discard, nil)),
	}))
	f.target.vat, f.addrs = f.carol, network.Addrs()
	for name, p := range map[string]**peer{"mallory": &f.mallory, "other": &f.other} {
		n := listen("", name)
		t.Cleanup(func() { n.Close() })
		*p = dial(t, n, name, f.carol.ID(), f.addrs).start()
	}
	return f
}

// send sends n messages, a batch at a time.
func (f *flooded) send(n int, make func(i uint32) []byte) {
	const batch = 64
	var messages [][]byte
	for i := range n {
		m := make(uint32(i))
		f.sent += len(m)
		if messages = append(messages, m); len(messages) == batch || i == n-1 {
			f.mallory.send(messages...)
			messages = messages[:0]
		}
	}
}

// end ends the connections of the peers, and closes the vat.
func (f *flooded) end() {
	f.mallory.hangUp()
	f.target.letGo()
	f.other.served()
	f.other.hangUp()
	if err := kernel.Of(f.carol).Abort(); err != nil {
		f.t.Error(err)
	}
}

// inUse returns the bytes of heap and stacks that are in use after a garbage collection.
func inUse() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}
