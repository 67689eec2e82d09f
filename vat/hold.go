package vat

import "sync"

// Hold makes Shutdown wait until release is called, as it waits for peers' calls. Use it for calls that reach the
// program by another route, such as from browsers.
func (v *Vat) Hold() (release func()) {
	v.holds.Add(1)
	return sync.OnceFunc(func() { v.holds.Add(-1) })
}
