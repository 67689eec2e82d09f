package pool

import (
	"sync"
	"sync/atomic"
)

// A Goroutine identifies a goroutine for as long as it runs. A later one may get the same value. It is never 0.
//
// A method shares its context with the goroutines that it starts, and some functions, such as Close, have no context. So
// only this tells whether it is the method itself that waits.
type Goroutine uintptr

// A Local is a variable that has a value for each goroutine. The zero value is ready for use.
type Local[T any] struct {
	slots sync.Map // from Goroutine to *atomic.Pointer[T]
}

// Of returns the value of g, or nil.
func (l *Local[T]) Of(g Goroutine) *T {
	if slot, ok := l.slots.Load(g); ok {
		return slot.(*atomic.Pointer[T]).Load()
	}
	return nil
}

// With lets f set the value of the calling goroutine, and restores it afterwards.
func (l *Local[T]) With(f func(value *atomic.Pointer[T])) {
	g := CurrentGoroutine()
	found, ok := l.slots.Load(g)
	if !ok {
		found = new(atomic.Pointer[T])
		l.slots.Store(g, found)
		if !areGoroutinesReused { // Otherwise the slot serves later goroutines. The runtime never frees their descriptors either.
			defer l.slots.Delete(g)
		}
	}
	slot := found.(*atomic.Pointer[T])
	defer slot.Store(slot.Load())
	f(slot)
}
