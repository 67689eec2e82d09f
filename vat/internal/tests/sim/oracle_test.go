package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
)

// oracle knows which calls were made, delivered and answered on each reference. It knows nothing of
// vats.
type oracle struct {
	fail   func(format string, args ...any)
	breaks bool // promises are broken on purpose

	mu      sync.Mutex
	faults  int // cuts and crashes so far
	stops   int // entries that were stopped so far
	objects uint32
	refs    map[uint32]*history
}

// history has the calls on one reference, which are numbered from 1.
type history struct {
	made    uint32          // number of the last call
	last    uint32          // the greatest number that was delivered
	object  uint32          // the object that has got the calls
	got     []uint32        // calls that were delivered, in order
	lost    map[uint32]bool // calls that have failed because of an injected fault
	excused map[uint32]bool // calls that may be lost, because their callers have given up
	about   string          // where the reference comes from
}

func (o *oracle) init(fail func(string, ...any), breaks bool) {
	o.fail, o.breaks, o.refs = fail, breaks, map[uint32]*history{}
}

func (o *oracle) newObject() uint32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.objects++
	return o.objects
}

func (o *oracle) of(ref uint32) *history {
	h := o.refs[ref]
	if h == nil {
		h = &history{excused: map[uint32]bool{}, lost: map[uint32]bool{}}
		o.refs[ref] = h
	}
	return h
}

// born notes where a reference comes from.
func (o *oracle) born(ref uint32, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.of(ref).about = fmt.Sprintf(format, args...)
}

// fault notes that a link was cut, or a vat has crashed.
func (o *oracle) fault() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.faults++
}

func (o *oracle) made(ref, seq uint32, excused bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h := o.of(ref)
	h.made = seq
	if excused {
		h.excused[seq] = true
	}
}

func (o *oracle) delivered(object, ref, seq uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h := o.of(ref)
	if *traced {
		fmt.Printf("object %d runs note %d.%d\n", object, ref, seq)
	}
	h.got = append(h.got, seq)
	switch {
	case seq <= h.last:
		o.fail("call %d on reference %d was delivered after %d: %v (%s)", seq, ref, h.last, h.got, h.about)
	case h.object != 0 && h.object != object:
		o.fail("reference %d leads to object %d, and to %d: %v (%s)", ref, h.object, object, h.got, h.about)
	}
	h.last, h.object = max(h.last, seq), object
}

// explained reports whether an injected fault can have caused err.
func (o *oracle) explained(err error) bool {
	if o.faults > 0 && (exc.TypeOf(err) == exc.Disconnected || errors.Is(err, vat.ErrClosed)) {
		return true
	}
	if o.stops > 0 && errors.Is(err, vat.Interrupted) {
		return true
	}
	return o.breaks && strings.Contains(err.Error(), "broken on purpose")
}

// answered notes how a call has ended, and fails if that is wrong.
func (o *oracle) answered(ref, seq uint32, err error, wantFailure bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h := o.of(ref)
	got := slices.Contains(h.got, seq)
	switch {
	case h.excused[seq]:
	case err != nil && o.explained(err):
		h.lost[seq] = true
	case err == nil && (wantFailure || !got):
		o.fail("call %d on reference %d has succeeded (delivered: %v) (%s)", seq, ref, got, h.about)
	case err != nil && !wantFailure:
		o.fail("call %d on reference %d has failed (delivered: %v): %v (%s)", seq, ref, got, err, h.about)
	case err != nil && wantFailure && !strings.Contains(err.Error(), "on purpose"):
		o.fail("call %d on reference %d has failed of something else (delivered: %v): %v (%s)", seq, ref, got, err, h.about)
	}
}

// asked notes how a call for a capability has ended, and fails if that is wrong.
func (o *oracle) asked(what string, ref uint32, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil && !o.explained(err) {
		o.fail("%s on reference %d has failed: %v (%s)", what, ref, err, o.of(ref).about)
	}
}

// end fails if a call was neither delivered nor failed.
func (o *oracle) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for ref, h := range o.refs {
		for i := range h.made {
			if seq := i + 1; !h.excused[seq] && !h.lost[seq] && !slices.Contains(h.got, seq) {
				o.fail("call %d of %d on reference %d was lost (%s)", seq, h.made, ref, h.about)
			}
		}
	}
}
