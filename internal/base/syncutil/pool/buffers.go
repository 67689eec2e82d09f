package pool

import (
	"math/bits"

	"github.com/colega/zeropool"
)

// Slices are kept in size classes. There are four classes between a power of two and the next one, so at most a fifth of a slice is
// unused.
const (
	leastOctave = 8
	mostOctave  = 22
	least       = 1 << leastOctave
	most        = 1 << mostOctave
	perOctave   = 4
)

var spares [perOctave * (mostOctave - leastOctave + 1)]zeropool.Pool[[]byte]

// classOf returns the class of slices for n bytes, and their size.
func classOf(n int) (class, rounded int) {
	n = max(n, least)
	octave := bits.Len(uint(n - 1)) // 1<<(octave-1) < n <= 1<<octave
	step := 1 << (octave - 1) / perOctave
	steps := (n-1)/step + 1 // from perOctave+1 to 2*perOctave
	return (octave-leastOctave)*perOctave + steps - perOctave - 1, steps * step
}

// Bytes returns n bytes with arbitrary contents.
func Bytes(n int) []byte {
	if n > most {
		return make([]byte, n)
	}
	class, size := classOf(n)
	if b := spares[class].Get(); b != nil {
		return b[:n]
	}
	return make([]byte, n, size)
}

// Give takes ownership of b, and keeps it for Bytes. b need not come from Bytes.
func Give(b []byte) {
	if cap(b) > most {
		return
	}
	class, size := classOf(cap(b))
	if cap(b) != size {
		return
	}
	Spoil(b[:size])
	spares[class].Put(b[:0])
}

// Spoil overwrites b if the program was built with the race detector, so that tests fail if something still reads it.
func Spoil(b []byte) {
	if racing {
		for i := range b {
			b[i] = 0xdb
		}
	}
}
