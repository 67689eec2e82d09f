package activation

import "sync/atomic"

// A Refusal holds the error of all calls on a kind's objects, while a node must not serve them. A nil Refusal has none.
type Refusal struct{ err atomic.Pointer[error] }

// Err returns the error, or nil.
func (r *Refusal) Err() error {
	if r != nil {
		if err := r.err.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// Swap replaces the error, and returns the old one. Either may be nil.
func (r *Refusal) Swap(err error) error {
	if old := r.err.Swap(&err); old != nil {
		return *old
	}
	return nil
}
