package storeapi

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/vatwork/vatwork/vat"
)

// Diverged is the error code for a Position that the feed never had, or no longer has.
const Diverged vat.ErrorCode = "the cursor is from a discarded history"

// StampOf returns the stamp of an event with the given time: see Position in keys.capnp. After a restore, a feed reuses
// the numbers of lost events, and stamps tell the two apart. The time serves as the source because events of all
// versions have it, and it survives erasure, export and import. Cursors contain stamps, so this function can't change.
func StampOf(time int64) uint32 {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(time)))
	return max(1, binary.BigEndian.Uint32(sum[:])>>8)
}
