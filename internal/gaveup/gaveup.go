package gaveup

// ID identifies the exception detail that carries the mark.
const ID = 0xb7f04c1d93a6e258

// Mark returns an error like err, with the mark.
func Mark(err error) error { return marked{err} }

type marked struct{ error }

func (m marked) Unwrap() error                  { return m.error }
func (marked) Detail() (id uint64, data []byte) { return ID, nil }
