package indexapi

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
)

// A term identifies a period in which only one process can have written a shard's objects. It is an origin, a space and an
// epoch. Programs that know nothing of indexes begin new terms, too. The origin changes if epochs may repeat, as after a
// restore. A generation has the same form, with the sum of all shards' epochs.

// A Stride is a hash of the indexes that a program declares. Such a program advances epochs only by multiples of it, in the
// statements that take shards and fence writes. So if the distance between two terms is such a multiple, all terms in between
// belonged to programs that maintain these indexes, however often the shard has moved and whether or not anybody could write.
//
// Other programs, and earlier releases, advance epochs by other numbers. The chance that those add up to a multiple is 2^-31.
// The zero Stride belongs to no program.
type Stride int64

// StrideOf returns the stride for a description of a program's indexes.
func StrideOf(indexes string) Stride {
	sum := sha256.Sum256([]byte(indexes))
	return Stride(binary.BigEndian.Uint32(sum[:]) | 1<<31 | 1)
}

// splitTerm returns the epoch 0 for a term without one, as earlier releases have written to files.
func splitTerm(term string) (origin string, epoch uint64) {
	i := strings.LastIndexByte(term, ' ')
	epoch, err := strconv.ParseUint(term[i+1:], 10, 64)
	if i < 0 || err != nil {
		return term, 0
	}
	return term[:i], epoch
}

// Next returns the term that a program with the stride begins after another one.
func (s Stride) Next(term string) string {
	origin, epoch := splitTerm(term)
	return origin + " " + strconv.FormatUint(epoch+uint64(s), 10)
}

// Connects reports whether two terms or generations are equal, or only programs with the stride have led from one to the other.
func (s Stride) Connects(earlier, later string) bool {
	a, from := splitTerm(earlier)
	b, to := splitTerm(later)
	return a == b && (from == to || s > 0 && from < to && (to-from)%uint64(s) == 0)
}

// WithOriginOf returns a term with the origin of another one.
func WithOriginOf(term, other string) string {
	_, epoch := splitTerm(term)
	origin, _ := splitTerm(other)
	return origin + " " + strconv.FormatUint(epoch, 10)
}
