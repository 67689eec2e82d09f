package rpc

import (
	"encoding/binary"
	"iter"

	"github.com/vatwork/vatwork/internal/core/builtin"
)

// Deliver is the method that carries a batch.
var Deliver = Method{Interface: builtin.Batch}

const (
	HeaderBytes = 16 // the interface id in 8 bytes, the method id in 4, and the bytes of the segment in 4

	MaxSmallBytes = 1 << 10  // parameter bytes of a bundled message, or a batched one for an older peer; beyond: it is sent individually
	MaxLargeBytes = 12 << 10 // parameter bytes of a batched message; beyond: it is sent individually
)

var le = binary.LittleEndian

// Messages are small one-way messages or stream items for one object, as batches, bundles and mailboxes store them. Each is a
// header, and then its parameters as one segment.
type Messages []byte

// Add appends a message.
func (all Messages) Add(m Method, segment []byte) Messages {
	all = le.AppendUint64(all, m.Interface)
	all = le.AppendUint64(all, uint64(m.Ordinal)|uint64(len(segment))<<32)
	return append(all, segment...)
}

// Cut returns the method and the parameters of the first message, and the other messages.
func (all Messages) Cut() (m Method, segment []byte, rest Messages) {
	header := le.Uint64(all[8:])
	end := HeaderBytes + int(header>>32)
	return Method{Interface: le.Uint64(all), Ordinal: uint16(header)}, all[HeaderBytes:end:end], all[end:]
}

// All yields the method and the parameters of each message.
func (all Messages) All() iter.Seq2[Method, []byte] {
	return func(yield func(Method, []byte) bool) {
		for left := all; len(left) > 0; {
			m, segment, rest := left.Cut()
			if left = rest; !yield(m, segment) {
				return
			}
		}
	}
}

// Count counts a peer's messages. It reports false if they are malformed, and then the other methods must not be called.
func (all Messages) Count() (count int, ok bool) {
	for ; len(all) >= HeaderBytes; count++ {
		size := le.Uint32(all[12:])
		if size == 0 || size%8 != 0 || size > MaxLargeBytes || int(size) > len(all)-HeaderBytes {
			return 0, false
		}
		all = all[HeaderBytes+size:]
	}
	return count, len(all) == 0
}
