package interop

import (
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// stopActor stops the last actor of a kind in the only session of v, once there is one in the given state.
func stopActor(t *testing.T, v *vat.Vat, kind, state string) {
	t.Helper()
	var path string
	eventually(t, func() string { return kind + " " + state + "\n" + v.Tree().String() }, func() bool {
		session := v.Tree().Children[0]
		for _, n := range slices.Backward(session.Children) {
			if n.Kind == kind && strings.Contains(n.State, state) {
				path = session.Name + "/" + n.Name
				return true
			}
		}
		return false
	})
	if err := v.ActorSystem().Root.StopFuture(v.PID(path)).Wait(); err != nil {
		t.Fatal(err)
	}
}

func wantInterrupted(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, vat.Interrupted) {
		t.Errorf("the call ends with %v, want it interrupted", err)
	}
}

// The C++ library calls a vat, which stops the answer or the export. The library gets an exception, and goes on.
func TestCppCallerSurvivesStop(t *testing.T) {
	program(t)
	for _, tt := range []struct{ kind, state, line string }{{"answer", "running", "hanging"}, {"export", "settled", "holding"}} {
		t.Run(tt.kind, func(t *testing.T) {
			v, _ := newVat(t, "vat", nil)
			l := listen(t)
			serve(t, v, l)
			p := start(t, "call", l.Addr().String(), "stopped "+tt.kind)
			p.wantLines(tt.line)
			stopActor(t, v, tt.kind, tt.state)
			p.wait()
		})
	}
}

// A vat calls the C++ library, and stops an actor of that session. The library goes on serving.
func TestCppServerSurvivesStop(t *testing.T) {
	program(t)
	for name, stop := range map[string]func(*testing.T, *vat.Vat, testapi.Probe){
		"question": stopQuestion, "import": stopImport, "embargo": stopEmbargo, "transport": stopTransport,
	} {
		t.Run(name, func(t *testing.T) {
			addr, err := net.ResolveTCPAddr("tcp", start(t, "serve", "127.0.0.1:0").address())
			if err != nil {
				t.Fatal(err)
			}
			v, _ := newVat(t, "vat", nil)
			p := dial(t, v, addr)
			stop(t, v, p)
			if name == "transport" {
				p = dial(t, v, addr)
			}
			caseOrder(t, p)
			caseEmbargo(t, p)
		})
	}
}

func stopQuestion(t *testing.T, v *vat.Vat, p testapi.Probe) {
	o, to := local(t)
	ans, release := p.Hang(t.Context(), giving[testapi.Reference](to))
	defer release()
	awaitNotes(t, o, 1)
	stopActor(t, v, "question", "asked")
	_, err := ans.Struct()
	wantInterrupted(t, err)
	awaitNotes(t, o, 2) // The library has canceled the method.
}

func stopImport(t *testing.T, v *vat.Vat, p testapi.Probe) {
	r := newRecorder(t, p)
	stopActor(t, v, "import", "settled")
	wantInterrupted(t, note(t.Context(), r, 1))
}

func stopTransport(t *testing.T, v *vat.Vat, p testapi.Probe) {
	caseOrder(t, p)
	stopActor(t, v, "transport", "")
	wantError(t, note(t.Context(), p, 1), exc.Disconnected, "was stopped")
}

// stopEmbargo keeps the embargo standing with a tap that blocks when the Disembargo comes back.
func stopEmbargo(t *testing.T, v *vat.Vat, p testapi.Probe) {
	o, to := local(t)
	c := promised(t, p)
	first := sendNotes(t.Context(), c, 1, 1)
	resume := make(chan struct{})
	free := sync.OnceFunc(func() { close(resume) })
	defer free()
	v.Observe(vat.Observer{Tap: func(e vat.TapEvent) {
		if !e.Out && e.Message.Which() == rpc.Message_Which_disembargo {
			<-resume
		}
	}})
	_, release := p.Settle(t.Context(), giving[testapi.Reference](to))
	defer release()
	eventually(t, func() string { return "an embargo" }, func() bool { return v.Tables().Embargoes == 1 })
	held, release := c.Note(t.Context(), noting(2))
	defer release()
	stopActor(t, v, "embargo", "standing")
	_, err := held.Struct()
	wantInterrupted(t, err)
	free()
	if err := first(); err != nil {
		t.Error(err)
	}
	wantInterrupted(t, note(t.Context(), c, 3))
	if got := o.seen(); !slices.Equal(got, []uint32{1}) {
		t.Errorf("the object got the calls %v, want only the one before the embargo", got)
	}
}
