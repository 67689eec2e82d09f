package interop

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// promised asks p for a promise and returns it unresolved.
func promised(t *testing.T, p testapi.Probe) testapi.Probe {
	t.Helper()
	ans, release := p.Promise(t.Context(), nil)
	defer release()
	res, err := ans.Struct()
	if err != nil {
		t.Fatal(err)
	}
	c := res.Probe().AddRef()
	t.Cleanup(c.Release)
	return c
}

// whileItResolves gets a promise from p, makes p resolve it to the object to, and calls note on the
// promise with 1 to 150. It makes 50 calls before p resolves the promise, 50 after that (or
// meanwhile, if meanwhile is set), and 50 after the promise has resolved here. It calls open as
// soon as p has resolved the promise.
func whileItResolves(t *testing.T, p, to testapi.Probe, meanwhile bool, open func()) {
	t.Helper()
	c := promised(t, p)
	waits := []func() error{sendNotes(t.Context(), c, 1, 50)}
	done := make(chan error, 1)
	go func() {
		err := settle(t.Context(), p, to)
		open()
		done <- err
	}()
	if !meanwhile {
		done <- <-done
	}
	waits = append(waits, sendNotes(t.Context(), c, 51, 100))
	if err := c.Resolve(t.Context()); err != nil {
		t.Fatal(err)
	}
	waits = append(waits, sendNotes(t.Context(), c, 101, 150), func() error { return <-done })
	for _, w := range waits {
		if err := w(); err != nil {
			t.Fatal(err)
		}
	}
}

// A promise of the peer's resolves to another object of the peer's.
func casePromise(t *testing.T, p testapi.Probe) {
	to := newRecorder(t, p)
	whileItResolves(t, p, to, false, func() {})
	wantNotes(t, to, 150)
}

func casePromiseMeanwhile(t *testing.T, p testapi.Probe) {
	to := newRecorder(t, p)
	whileItResolves(t, p, to, true, func() {})
	wantNotes(t, to, 150)
}

func caseBroken(t *testing.T, p testapi.Probe) {
	c := promised(t, p)
	ans, release := c.Note(t.Context(), noting(1))
	defer release()
	if err := settle(t.Context(), p, testapi.Probe{}); err != nil {
		t.Fatal(err)
	}
	_, err := ans.Struct()
	wantError(t, err, exc.Failed, "denied")
	if err := c.Resolve(t.Context()); err != nil && !strings.Contains(err.Error(), "denied") {
		t.Fatal(err)
	}
	wantError(t, note(t.Context(), c, 2), exc.Failed, "denied")
}

// A promise of the peer's resolves to an object of the caller's. Later calls are made directly;
// they must come after the calls that are still on their way through the peer.
func caseEmbargo(t *testing.T, p testapi.Probe)          { embargo(t, p, false) }
func caseEmbargoMeanwhile(t *testing.T, p testapi.Probe) { embargo(t, p, true) }

func embargo(t *testing.T, p testapi.Probe, meanwhile bool) {
	o, to, open := gated(t)
	whileItResolves(t, p, to, meanwhile, open)
	if got := o.seen(); !slices.Equal(got, counted(150)) {
		t.Fatalf("notes %v, want 1..150", got)
	}
}

// Calls are pipelined on results that turn out to hold an object of the caller's. Calls made
// directly must come after them.
func caseEmbargoResults(t *testing.T, p testapi.Probe) {
	o, to, open := gated(t)
	ans, release := p.Pass(t.Context(), giving[testapi.Reference](to))
	defer release()
	c := ans.Probe()
	before := sendNotes(t.Context(), c, 1, 50)
	if _, err := ans.Struct(); err != nil {
		t.Fatal(err)
	}
	open()
	if err := errors.Join(before(), sendNotes(t.Context(), c, 51, 100)()); err != nil {
		t.Fatal(err)
	}
	if got := o.seen(); !slices.Equal(got, counted(100)) {
		t.Fatalf("notes %v, want 1..100", got)
	}
}

func caseTwoPromises(t *testing.T, p testapi.Probe) {
	a, toA, open := gated(t)
	one, two := promised(t, p), promised(t, p)
	waits := []func() error{sendNotes(t.Context(), one, 1, 10), sendNotes(t.Context(), two, 11, 20)}
	if err := settle(t.Context(), p, toA); err != nil {
		t.Fatal(err)
	}
	open()
	for _, w := range waits {
		if err := w(); err != nil {
			t.Fatal(err)
		}
	}
	var first, second []uint32
	for _, n := range a.seen() {
		if n <= 10 {
			first = append(first, n)
		} else {
			second = append(second, n)
		}
	}
	if want := counted(20); !slices.Equal(first, want[:10]) || !slices.Equal(second, want[10:]) {
		t.Fatalf("notes %v and %v", first, second)
	}
}
