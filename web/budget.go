package web

import (
	"sync/atomic"

	"capnproto.org/go/capnp/v3/exc"
)

// A budget bounds what a page's messages really cost. Limits.Bytes counts only JSON text, but a few bytes can stand for a large
// result, a large struct, or a function that runs for each element of an array.
//
// Memory counts everything that the session holds: texts, parse trees, decoded parameters and bookkeeping. It is reserved before
// it is allocated, and can be reserved again after it is freed. Only the message that is being handled is exempt: its tree takes at
// most eight times its size, and refusing to parse it would close the connection.
//
// Credit bounds CPU time, in bytes copied. Evaluating expressions spends it, and traffic earns it: the page's messages, the
// arguments and results of methods, and the results that the page gets. Ordinary programs earn more than they spend, so only work
// that reaches neither a method nor the page runs out of it.
type budget struct {
	maxMemory int64
	memory    atomic.Int64
	credit    atomic.Int64
	account   *account // is charged for memory, too
}

const (
	memoryFactor = 5        // multiples of Limits.Bytes that a connection holds with parse trees and decoded values, plus spareMemory; beyond: overloaded
	spareMemory  = 64 << 20 // leaves room for the longest map() and result if Limits.Bytes is small

	creditPerByte = 128      // bytes that a connection may copy for each byte of traffic, plus twice Limits.Bytes and spareCredit; beyond: overloaded
	spareCredit   = 16 << 20 // pays for the longest map() if Limits.Bytes is small

	valueCredit       = 16 // for evaluating one value in the function of a map()
	instructionCredit = 32 // for making the result of one of its expressions
)

// These are the approximate sizes of the session's bookkeeping, in bytes.
const (
	resultSize   = 320  // an export with its result and document
	refSize      = 80   // an object in a document, and its ID once the page gets it
	useSize      = 128  // a use in an operation that waits
	nameSize     = 16   // an element of a path, without its text
	callbackSize = 2048 // an object of the page, with its mailbox
)

// These sizes count only for Limits.TotalBytes. Within a connection, other limits bound their numbers.
const (
	objectSize = 1024 // a reference to an object in a result or in the page's table
	callSize   = 4096 // a running call in either direction, with its goroutine
	headerSize = 64   // a line in the request's header, without its text
)

// objectMemory returns the memory that the objects in v take.
func objectMemory(v value) int { return objectSize * len(v.Refs()) }

var errWork = exc.New(exc.Overloaded, "", "the page's expressions are too much work for the server: they copy far more than the page sends or gets")

func (b *budget) init(l Limits) {
	bytes, references := min(int64(l.Bytes), unlimited), min(int64(l.References), unlimited)
	b.maxMemory = memoryFactor*bytes + spareMemory + references*resultSize
	b.credit.Store(2*bytes + spareCredit)
}

// earn adds the credit for bytes of traffic.
func (b *budget) earn(bytes int) { b.credit.Add(creditPerByte * int64(bytes)) }

// spend takes credit for work that is about to begin, or returns an error if there is too little.
func (b *budget) spend(credit int) error {
	for {
		left := b.credit.Load()
		if left < int64(credit) {
			return errWork
		}
		if b.credit.CompareAndSwap(left, left-int64(credit)) {
			return nil
		}
	}
}

// owe takes credit for work that is done. A debt makes spend fail until traffic has paid it.
func (b *budget) owe(credit int) { b.credit.Add(-int64(credit)) }

// tryHold reserves memory within the connection's own limit, and reports whether there is enough.
func (b *budget) tryHold(bytes int) bool {
	for {
		used := b.memory.Load()
		if used+int64(bytes) > b.maxMemory {
			return false
		}
		if b.memory.CompareAndSwap(used, used+int64(bytes)) {
			return true
		}
	}
}

// free undoes hold or allocate.
func (b *budget) free(bytes int) { b.add(-bytes) }

// add counts memory that can't be refused.
func (b *budget) add(bytes int) {
	b.memory.Add(int64(bytes))
	b.account.add(bytes)
}

// hold reserves memory. It evicts results if that helps.
func (s *session) hold(bytes int) error {
	if !s.budget.tryHold(bytes) {
		s.mu.Lock()
		s.evictSometimesLocked()
		s.mu.Unlock()
		if !s.budget.tryHold(bytes) {
			return overloaded("Bytes", s.limits.Bytes)
		}
	}
	err := s.account.reserve(bytes)
	if err != nil {
		s.budget.memory.Add(-int64(bytes))
	}
	return err
}

// allocate reserves memory, and spends the credit for filling it.
func (s *session) allocate(bytes int) error {
	if err := s.hold(bytes); err != nil {
		return err
	}
	if err := s.budget.spend(bytes); err != nil {
		s.budget.free(bytes)
		return err
	}
	return nil
}

// memoryOf returns the memory that a result with the document d takes, in addition to resultSize. d can be nil.
func memoryOf(d *document) int {
	if d == nil {
		return 0
	}
	return d.Memory() + refSize*len(d.Refs)
}

// keep makes *v valid after the current message, and returns the result that owns its document. The caller must drop that.
// All expressions of a message share one copy of it.
func (s *session) keep(v *value, in *scope) (owner *export, err error) {
	if !v.In.IsLent {
		owner = in.owner
	} else {
		if s.kept == nil {
			message := value{In: v.In}
			if err := s.allocate(message.Memory()); err != nil {
				return nil, err
			}
			s.kept = newOwner(message.Clone(), message.Memory())
		}
		owner = s.kept
		v.In = owner.value.In
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return owner.holdLocked(), nil
}

// dropKept ends the current message's use of its copy.
func (s *session) dropKept() {
	if s.kept != nil {
		s.drop(s.kept)
		s.kept = nil
	}
}

// newOwner returns a result that frees the memory of d, which is reserved, when its last user drops it.
func newOwner(d *document, memory int) *export {
	x := newResult()
	x.value, x.memory, x.state = value{In: d}, memory, settled
	return x
}
