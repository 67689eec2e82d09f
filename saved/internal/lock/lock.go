package lock

// A Lock is a mutex. Unlike with a sync.Mutex, the fake time of testing/synctest passes while others wait for it.
type Lock chan struct{}

// New returns a Lock that nobody holds.
func New() Lock { return make(Lock, 1) }

func (l Lock) Lock()   { l <- struct{}{} }
func (l Lock) Unlock() { <-l }

// TryLock locks l if nobody holds it.
func (l Lock) TryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}

// Signal wakes the reader of c. If the reader is busy, several signals count as one.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
