package interop

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/flowcontrol"

	"github.com/vatwork/vatwork/examples/threeparty/partyapi"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

type drive struct {
	name string
	run  func(t *testing.T, p testapi.Probe)
}

// cases are the tests that every pair of implementations passes: run calls p, a Probe that the other
// implementation hosts. It borrows p, and releases every other reference that it gets.
var cases = []drive{
	{"echo", caseEcho},
	{"order", caseOrder},
	{"exceptions", caseExceptions},
	{"unimplemented", caseUnimplemented},
	{"pipelining", casePipelining},
	{"promise of the peer's", casePromise},
	{"promise that breaks", caseBroken},
	{"promise of the peer's, called meanwhile", casePromiseMeanwhile},
	{"embargo of a promise", caseEmbargo},
	{"embargo of results", caseEmbargoResults},
	{"two promises at once", caseTwoPromises},
	{"cancellation by context", caseCancel},
	{"streaming", caseStreaming},
	{"call back", caseCallBack},
	{"own capability comes back", caseKept},
	{"tail call", caseForward},
}

// notByGo are the cases that fail if go-capnp's rpc makes the calls.
var notByGo = []drive{
	// Its ReleaseFunc waits for the results instead of canceling the call.
	{"cancellation by release", caseRelease},
	// It sends Disembargo before it redirects the promise. A concurrent call can follow the
	// Disembargo, and later calls then overtake it.
	{"embargo of a promise, called meanwhile", caseEmbargoMeanwhile},
}

// notOnGo are the cases that fail if go-capnp's rpc hosts the Probe: if a result holds two
// capabilities, it never releases one of them.
var notOnGo = []drive{
	{"the same twice", caseTwice},
}

func caseEcho(t *testing.T, p testapi.Probe) {
	for _, size := range []int{0, 1, 100, 1 << 20, 9 << 20} {
		data := bytes.Repeat([]byte{7}, size)
		if got, err := echo(t.Context(), p, data); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("echo of %d bytes: %d bytes, %v", size, len(got), err)
		}
	}
}

// counted returns the numbers 1 to n.
func counted(n uint32) []uint32 {
	all := make([]uint32, n)
	for i := range all {
		all[i] = uint32(i + 1)
	}
	return all
}

// sendNotes calls note with the numbers from..to, without waiting for results. wait waits for all
// of them.
func sendNotes(ctx context.Context, p testapi.Probe, from, to uint32) (wait func() error) {
	var waits []func() error
	for n := from; n <= to; n++ {
		ans, release := p.Note(ctx, noting(n))
		waits = append(waits, func() error {
			defer release()
			_, err := ans.Struct()
			return err
		})
	}
	return func() (err error) {
		for _, w := range waits {
			err = errors.Join(err, w())
		}
		return err
	}
}

func wantNotes(t *testing.T, p testapi.Probe, n uint32) {
	t.Helper()
	got, err := notes(t.Context(), p)
	if err != nil || !slices.Equal(got, counted(n)) {
		t.Fatalf("notes %v, %v; want 1..%d", got, err, n)
	}
}

// newRecorder returns a new Probe, with no notes yet, that is hosted where p is.
func newRecorder(t *testing.T, p testapi.Probe) testapi.Probe {
	t.Helper()
	ans, release := p.Make(t.Context(), nil)
	defer release()
	res, err := ans.Struct()
	if err != nil {
		t.Fatal(err)
	}
	in, err := res.Nested()
	if err != nil {
		t.Fatal(err)
	}
	r := in.Probe().AddRef()
	t.Cleanup(r.Release)
	return r
}

func caseOrder(t *testing.T, p testapi.Probe) {
	r := newRecorder(t, p)
	if err := sendNotes(t.Context(), r, 1, 200)(); err != nil {
		t.Fatal(err)
	}
	wantNotes(t, r, 200)
}

func caseExceptions(t *testing.T, p testapi.Probe) {
	for _, kind := range []exc.Type{exc.Failed, exc.Overloaded, exc.Disconnected, exc.Unimplemented} {
		ans, release := p.Fail(t.Context(), func(a testapi.Probe_fail_Params) error {
			a.SetType(uint16(kind))
			return a.SetReason("because of " + kind.String())
		})
		_, err := ans.Struct()
		release()
		wantError(t, err, kind, "because of "+kind.String())
	}
}

func wantError(t *testing.T, err error, kind exc.Type, text string) {
	t.Helper()
	if err == nil || exc.TypeOf(err) != kind || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v: %v, want %v with %q", exc.TypeOf(err), err, kind, text)
	}
}

func caseUnimplemented(t *testing.T, p testapi.Probe) {
	ans, release := partyapi.BobAPI(p).Foo(t.Context(), nil)
	defer release()
	_, err := ans.Struct()
	wantError(t, err, exc.Unimplemented, "")
}

func casePipelining(t *testing.T, p testapi.Probe) {
	first, release := p.Make(t.Context(), nil)
	defer release()
	inside := first.Nested().Probe()
	wait := sendNotes(t.Context(), inside, 1, 20)
	second, release := inside.Make(t.Context(), nil)
	defer release()
	deep := second.Nested().Probe()
	deepWait := sendNotes(t.Context(), deep, 1, 20)
	wantNotes(t, deep, 20)
	wantNotes(t, inside, 20)
	if err := errors.Join(wait(), deepWait()); err != nil {
		t.Fatal(err)
	}
}

// A result holds the same capability twice: both references lead to one object, which lives until
// both are released.
func caseTwice(t *testing.T, p testapi.Probe) {
	ans, release := p.Twice(t.Context(), nil)
	defer release()
	res, err := ans.Struct()
	if err != nil {
		t.Fatal(err)
	}
	both, err := res.Probes()
	if err != nil || both.Len() != 2 {
		t.Fatalf("%d probes, %v; want 2", both.Len(), err)
	}
	one, _ := both.At(0)
	two, _ := both.At(1)
	one = one.AddRef()
	defer one.Release()
	if err := errors.Join(note(t.Context(), one, 1), note(t.Context(), two, 2)); err != nil {
		t.Fatal(err)
	}
	release()
	wantNotes(t, one, 2)
}

// awaitNotes waits until o has seen n notes.
func awaitNotes(t *testing.T, o *object, n int) {
	t.Helper()
	deadline := time.After(patience)
	for len(o.seen()) < n {
		select {
		case <-o.changed:
		case <-deadline:
			t.Fatalf("notes %v, want %d", o.seen(), n)
		}
	}
}

// settled waits until the host of p has read the results of all calls that it made on to. Without
// this, go-capnp's Conn.Close can wait forever for a method that still waits for such a result. An
// object answers calls in order: when to has answered our echo, its earlier results are sent, and
// p's host reads them before our echo to p.
func settled(t *testing.T, p, to testapi.Probe) {
	t.Helper()
	for _, of := range []testapi.Probe{to, p} {
		if _, err := echo(t.Context(), of, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func caseCancel(t *testing.T, p testapi.Probe) {
	o, to := local(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ans, release := p.Hang(ctx, giving[testapi.Reference](to))
	defer release()
	awaitNotes(t, o, 1)
	cancel()
	if _, err := ans.Struct(); err == nil {
		t.Fatal("a canceled call has results")
	}
	awaitNotes(t, o, 2)
	settled(t, p, to)
}

func caseRelease(t *testing.T, p testapi.Probe) {
	o, to := local(t)
	_, release := p.Hang(t.Context(), giving[testapi.Reference](to))
	awaitNotes(t, o, 1)
	release()
	awaitNotes(t, o, 2)
	settled(t, p, to)
}

func caseStreaming(t *testing.T, p testapi.Probe) {
	r := newRecorder(t, p)
	r.SetFlowLimiter(flowcontrol.NewFixedLimiter(1 << 10))
	writing := func(n uint32) func(testapi.Probe_write_Params) error {
		return func(a testapi.Probe_write_Params) error {
			a.SetN(n)
			return nil
		}
	}
	for n := uint32(1); n <= 200; n++ {
		if err := r.Write(t.Context(), writing(n)); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.WaitStreaming(); err != nil {
		t.Fatal(err)
	}
	wantNotes(t, r, 200)
	// The error of a write also fails the later writes that were not sent because of it.
	err := errors.Join(r.Write(t.Context(), writing(0)), r.WaitStreaming())
	wantError(t, err, exc.Failed, "bad write")
}

func caseCallBack(t *testing.T, p testapi.Probe) {
	o, to := local(t)
	for n := uint32(1); n <= 5; n++ {
		ans, release := p.CallBack(t.Context(), func(a testapi.Probe_callBack_Params) error {
			a.SetN(n)
			return a.SetProbe(to.AddRef())
		})
		_, err := ans.Struct()
		release()
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := o.seen(); !slices.Equal(got, counted(5)) {
		t.Fatalf("notes %v, want 1..5", got)
	}
}

// An object of ours that the peer keeps lives until the peer releases it, and is the same object
// when the peer sends it back.
func caseKept(t *testing.T, p testapi.Probe) {
	capnpbugs.SkipIfOff(t)
	o, to := newObject(nil)
	released := false
	defer func() {
		if !released {
			to.Release()
		}
	}()
	if err := keep(t.Context(), p, to); err != nil {
		t.Fatal(err)
	}
	func() {
		ans, release := p.Kept(t.Context(), nil)
		defer release()
		res, err := ans.Struct()
		if err != nil {
			t.Fatal(err)
		}
		back := res.Probe()
		if err := back.Resolve(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !capnp.Client(back).IsSame(capnp.Client(to)) {
			t.Fatalf("%v came back as %v", to, back)
		}
	}()
	to.Release()
	released = true
	select {
	case <-o.down:
		t.Fatal("an object went that the peer held")
	default:
	}
	if err := keep(t.Context(), p, testapi.Probe{}); err != nil {
		t.Fatal(err)
	}
	select {
	case <-o.down:
	case <-time.After(patience):
		t.Fatal("the peer has not released what it held")
	}
}

func caseForward(t *testing.T, p testapi.Probe) {
	_, to := local(t)
	ans, release := p.Echo(t.Context(), func(a testapi.Content) error {
		if err := a.SetData([]byte("there and back")); err != nil {
			return err
		}
		return a.SetProbe(to.AddRef())
	})
	defer release()
	res, err := ans.Struct()
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := res.Data(); string(got) != "there and back" {
		t.Fatalf("got %q", got)
	}
}
