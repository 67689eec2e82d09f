package api

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A liar turns the bytes of a fuzz target into messages. It knows which ids are in use, and mostly
// keeps to them: otherwise the first message would end its session.
type liar struct {
	*rawPeer
	b []byte

	questions []uint32 // of the liar
	asked     []uint32 // questions of the vat that have no Return
	imports   []uint32 // capabilities of the vat
	exports   []uint32 // promises that the liar has sent
}

func (l *liar) next(n int) int {
	if len(l.b) == 0 {
		return 0
	}
	x := int(l.b[0])
	l.b = l.b[1:]
	return x % n
}

func (l *liar) coin() bool { return l.next(2) == 1 }

// oneOf returns one of ids, or now and then another id.
func (l *liar) oneOf(ids []uint32) uint32 {
	if len(ids) == 0 || l.next(32) == 31 {
		return []uint32{0, 1, 2, 1 << 30, 1 << 31}[l.next(5)]
	}
	return ids[l.next(len(ids))]
}

func (l *liar) takeOneOf(ids *[]uint32) uint32 {
	id := l.oneOf(*ids)
	if i := slices.Index(*ids, id); i >= 0 {
		*ids = slices.Delete(*ids, i, i+1)
	}
	return id
}

func (l *liar) newQuestion() uint32 {
	l.rawPeer.asked++
	l.questions = append(l.questions, l.rawPeer.asked)
	return l.rawPeer.asked
}

func (l *liar) path() rpc.Path { return []rpc.Path{rpc.PathOf(0), "", rpc.PathOf(1, 1)}[l.next(3)] }

func (l *liar) target() rpc.Target {
	if len(l.questions) > 0 && l.coin() {
		return rpc.Target{OnAnswer: true, ID: l.oneOf(l.questions), Path: l.path()}
	}
	return rpc.Target{ID: l.oneOf(l.imports)}
}

func (l *liar) someone() rpc.VatID {
	return []rpc.VatID{"plain:alice", "plain:bob", "plain:mallory"}[l.next(3)]
}

func (l *liar) nonce() rpc.Nonce { return rpc.Nonce{1, 15: byte(l.next(2))} }

func (l *liar) descriptor() rpc.Descriptor {
	d := rpc.Descriptor{Kind: rpc.DescriptorKind(l.next(int(rpc.ThirdPartyHosted) + 1)), ID: uint32(l.next(4))}
	switch d.Kind {
	case rpc.SenderPromise:
		d.ID += 4
		l.exports = append(l.exports, d.ID)
	case rpc.ReceiverHosted:
		d.ID = l.oneOf(l.imports)
	case rpc.ReceiverAnswer:
		d.ID, d.Path = l.oneOf(l.questions), l.path()
	case rpc.ThirdPartyHosted:
		d.Contact = &rpc.Contact{
			Host: l.someone(), MayForward: l.coin(), OfCall: l.coin(), Completion: rpc.Completion{Nonce: l.nonce()},
		}
	}
	return d
}

// payload returns content that may refer to missing capabilities.
func (l *liar) payload() (p rpc.Payload) {
	for range l.next(3) {
		p.Caps = append(p.Caps, l.descriptor())
	}
	if l.next(4) == 3 {
		return p
	}
	content, root, err := wire.NewContent(capnp.ObjectSize{DataSize: 8, PointerCount: 2})
	if err == nil {
		root.SetUint32(4, uint32(l.next(256)))
		err = root.SetPtr(0, capnp.NewInterface(root.Segment(), capnp.CapabilityID(l.next(3))).ToPtr())
	}
	if err != nil {
		l.t.Fatal(err)
	}
	p.Content = content
	return p
}

func (l *liar) message() rpc.Message {
	if len(l.imports) == 0 {
		return rpc.Message{Kind: rpc.Bootstrap, ID: l.newQuestion()}
	}
	switch l.next(16) {
	case 0:
		return rpc.Message{Kind: rpc.Bootstrap, ID: l.newQuestion()}
	case 1, 2, 3, 4:
		return l.call()
	case 5, 6, 7:
		return l.returns()
	case 8:
		return rpc.Message{Kind: rpc.Finish, ID: l.takeOneOf(&l.questions), ReleaseResultCaps: l.coin()}
	case 9:
		return rpc.Message{Kind: rpc.Release, ID: l.takeOneOf(&l.imports), Count: 1}
	case 10, 11:
		if len(l.exports) == 0 {
			return l.call()
		}
		return rpc.Message{Kind: rpc.Resolve, ID: l.takeOneOf(&l.exports), Cap: l.descriptor()}
	case 12:
		if l.next(8) < 7 {
			return l.call()
		}
		return rpc.Message{Kind: rpc.Disembargo, Target: l.target(), Context: rpc.Context(l.next(3)), Embargo: "e"}
	case 13:
		await := &rpc.Await{Recipient: l.someone(), Nonce: l.nonce()}
		return rpc.Message{Kind: rpc.Provide, Target: l.target(), ID: l.newQuestion(), Await: await}
	case 14:
		return rpc.Message{Kind: rpc.Accept, ID: l.newQuestion(), Completion: &rpc.Completion{Introducer: l.someone(), Nonce: l.nonce()}}
	}
	return rpc.Message{Kind: rpc.ThirdPartyAnswer, ID: 1<<30 | l.newQuestion(),
		Completion: &rpc.Completion{Introducer: l.someone(), Nonce: l.nonce()}}
}

func (l *liar) call() rpc.Message {
	m := rpc.Message{Kind: rpc.Call, Target: l.target(), Payload: l.payload(), AllowThirdPartyTailCall: l.coin()}
	m.Method = rpc.Method{Interface: testapi.Probe_TypeID, Ordinal: []uint16{0, 1, 3, 4, 5, 6, 7, 8, 9, 10}[l.next(10)]}
	if m.ResultsTo = rpc.ResultsTo(max(0, l.next(6)-3)); m.ResultsTo == rpc.ThirdParty {
		m.Await = &rpc.Await{Recipient: l.someone(), Nonce: l.nonce()}
		if l.coin() {
			m.Await.Nonce, m.Await.Kept = rpc.Nonce{}, []rpc.KeptResult{{Path: l.path(), Nonce: l.nonce()}}
		}
		m.Payload.Caps = nil // see the known limitations of package session
	}
	if m.Method.Ordinal == 9 { // callBack: it could be made to wait for its own results
		m.ResultsTo, m.Await = rpc.Caller, nil
	}
	m.ID = l.newQuestion()
	return m
}

func (l *liar) returns() rpc.Message {
	if len(l.asked) == 0 && l.next(32) < 31 {
		return l.call()
	}
	m := rpc.Message{Kind: rpc.Return, ID: l.takeOneOf(&l.asked), ReleaseParamCaps: l.coin(), NoFinishNeeded: l.next(8) == 7}
	switch l.next(8) {
	default:
		m.Payload = l.payload()
	case 4:
		m.Returns, m.Exception = rpc.Failure, &rpc.Exception{Reason: "on purpose"}
	case 5:
		m.Returns, m.OtherQuestion = rpc.TakeFromOtherQuestion, l.oneOf(l.questions)
	case 6:
		m.Returns, m.Await = rpc.AwaitFromThirdParty, &rpc.Await{Recipient: l.someone(), Nonce: l.nonce()}
	case 7:
		m.Returns = rpc.Canceled
	}
	return m
}

// hear records the ids in a message of the vat.
func (l *liar) hear(m *rpc.Message) {
	switch m.Kind {
	case rpc.Bootstrap, rpc.Call, rpc.Provide, rpc.Accept:
		l.asked = append(l.asked, m.ID)
	}
	for _, d := range append(m.Payload.Caps, m.Cap) {
		if d.Kind == rpc.SenderHosted || d.Kind == rpc.SenderPromise || d.Kind == rpc.ThirdPartyHosted {
			l.imports = append(l.imports, d.ID)
		}
	}
}

// listen reads the messages of the vat until the vat hangs up.
func (l *liar) listen() {
	for {
		frame, err := l.conn.ReadFrame()
		if err != nil {
			return
		}
		var m rpc.Message
		if err := l.codec.Decode(frame, &m); err != nil {
			l.t.Errorf("Decode() = %v", err)
		}
		l.hear(&m)
	}
}

// FuzzPeer lets a peer send anything that the codec can write, while local code calls the capability
// that the peer passed. Afterwards the vat still serves others, and keeps nothing of that peer.
func FuzzPeer(f *testing.F) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		b := make([]byte, 10+r.IntN(300))
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		f.Add(b)
	}
	f.Fuzz(fuzzPeer)
}

// fuzzPeer is one run of FuzzPeer.
func fuzzPeer(t *testing.T, b []byte) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		mallory := &liar{rawPeer: w.dialRaw("mallory", alice), b: b}
		go mallory.listen()
		for len(mallory.b) > 0 && alice.sessions() == 1 {
			m := mallory.message()
			if frame, err := mallory.codec.Append(nil, &m); err == nil {
				_ = mallory.conn.WriteFrames([][]byte{frame}) // fails once alice has hung up
			}
			if mallory.next(4) == 0 {
				kept := alice.object.kept()
				_, release := kept.Kept(w.Context(), nil)
				synctest.Wait()
				release()
				kept.Release()
			}
		}
		synctest.Wait()
		mallory.conn.Close()
		time.Sleep(10 * time.Minute)
		if err := note(w.Context(), w.at("bob").reach("alice"), 1); err != nil {
			w.Errorf("Note() by another vat = %v", err)
		}
	}, "alice", "bob")
}
