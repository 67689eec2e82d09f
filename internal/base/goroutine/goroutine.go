package goroutine

import (
	"sync"
	"sync/atomic"
)

// A Handle identifies a goroutine for as long as it runs. A later one may get the same value. It is never 0.
//
// A method shares its context with the goroutines that it starts, and some functions, such as Close, have no context. So
// only this tells whether it is the method itself that waits.
type Handle uintptr

// A Local is a variable that has a value for each goroutine. The zero value is ready for use.
type Local[T any] struct {
	slots  sync.Map                     // from Handle to *slot[T]
	recent [509]atomic.Pointer[slot[T]] // caches slots, because each run of a mailbox needs one
}

type slot[T any] struct {
	goroutine Handle
	value     atomic.Pointer[T]
}

// find returns the slot of g, or nil.
func (l *Local[T]) find(g Handle) *slot[T] {
	cached := &l.recent[g%Handle(len(l.recent))]
	if s := cached.Load(); s != nil && s.goroutine == g {
		return s
	}
	found, _ := l.slots.Load(g)
	s, _ := found.(*slot[T])
	if s != nil && areGoroutinesReused {
		cached.Store(s)
	}
	return s
}

// Of returns the value of g, or nil.
func (l *Local[T]) Of(g Handle) *T {
	if s := l.find(g); s != nil {
		return s.value.Load()
	}
	return nil
}

// All yields the goroutines that have a value.
func (l *Local[T]) All(yield func(Handle, *T) bool) {
	for _, found := range l.slots.Range {
		s := found.(*slot[T])
		if value := s.value.Load(); value != nil && !yield(s.goroutine, value) {
			return
		}
	}
}

// Own is Of for g, the calling goroutine. It is as fast without a value as with one.
func (l *Local[T]) Own(g Handle) *T {
	if s := l.find(g); s != nil {
		return s.value.Load()
	}
	if areGoroutinesReused {
		l.slots.Store(g, &slot[T]{goroutine: g})
	}
	return nil
}

// With lets f set the value of the calling goroutine, and restores it afterwards.
func (l *Local[T]) With(f func(value *atomic.Pointer[T])) {
	g := Current()
	s := l.find(g)
	if s == nil {
		s = &slot[T]{goroutine: g}
		l.slots.Store(g, s)
		if !areGoroutinesReused { // Otherwise the slot serves later goroutines. The runtime never frees their descriptors either.
			defer l.slots.Delete(g)
		}
	}
	outer := s.value.Load()
	defer func() {
		if s.value.Load() != outer { // A load is much cheaper than a store.
			s.value.Store(outer)
		}
	}()
	f(&s.value)
}
