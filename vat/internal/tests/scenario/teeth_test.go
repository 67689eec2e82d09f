package scenario

import (
	"strings"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// TestTeeth runs scenario files while embargoes are ignored. Their directives "must" have to fail.
func TestTeeth(t *testing.T) {
	tests := []struct {
		file, link string
		corrupt    func(link, []byte) (forward, reply [][]byte)
		want       string
	}{
		{"handoff_held_first", "alice>bob", ignoreAcceptEmbargo, `bla ran "bar second"`},
		{"handoff_pipelined_result", "bob>carol", ignoreAcceptEmbargo, `c ran "creek three, creek one, creek two"`},
		{"embargo", "", echoDisembargoAtOnce, `local ran "creek second, creek first"`},
	}
	for _, test := range tests {
		t.Run(test.file, func(t *testing.T) {
			s := readScript(t, "testdata/"+test.file+".txt").with(test.link)
			synctest.Test(t, func(t *testing.T) {
				st := newStage(t, nil)
				st.wire.corrupt = test.corrupt
				_, err := st.run(s)
				if err == nil || !strings.Contains(err.Error(), test.want) {
					t.Errorf("without embargoes: %v; want %s to fail", err, test.want)
				}
			})
		})
	}
}

// ignoreAcceptEmbargo removes the embargo from each Accept, so that the host does not hold calls
// back.
func ignoreAcceptEmbargo(_ link, frame []byte) (forward, reply [][]byte) {
	msg := must(capnp.Unmarshal(frame))
	m := must(rpc.ReadRootMessage(msg))
	if m.Which() != rpc.Message_Which_accept {
		return [][]byte{frame}, nil
	}
	check(must(m.Accept()).SetEmbargo(nil))
	return [][]byte{must(msg.Marshal())}, nil
}

// echoDisembargoAtOnce sends each Disembargo of kind senderLoopback back at once. So the embargo
// ends before the calls ahead of the Disembargo have come back.
func echoDisembargoAtOnce(_ link, frame []byte) (forward, reply [][]byte) {
	msg := must(capnp.Unmarshal(frame))
	m := must(rpc.ReadRootMessage(msg))
	if m.Which() != rpc.Message_Which_disembargo {
		return [][]byte{frame}, nil
	}
	context := must(m.Disembargo()).Context()
	if context.Which() != rpc.Disembargo_context_Which_senderLoopback {
		return [][]byte{frame}, nil
	}
	context.SetReceiverLoopback(context.SenderLoopback())
	return nil, [][]byte{must(msg.Marshal())}
}

// must and check panic on an error that only a mistake in these tests can cause.
func must[T any](v T, err error) T {
	check(err)
	return v
}

var check = fixture.PanicIf
