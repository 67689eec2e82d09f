package errcode

// GaveUpID identifies the exception detail that carries the mark of GaveUp.
const GaveUpID = 0xb7f04c1d93a6e258

// GaveUp marks the error of an actor that has failed and will not restart, so that health checks can tell it from that of
// an actor that was stopped on purpose.
func GaveUp(err error) error { return gaveUp{err} }

type gaveUp struct{ error }

func (m gaveUp) Unwrap() error                  { return m.error }
func (gaveUp) Detail() (id uint64, data []byte) { return GaveUpID, nil }
