package route

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// A cursor is a checksum of the kind and the key, and then the last number of each slot as a varint, all in base64.

func (f *follower) checksum() []byte {
	return binary.BigEndian.AppendUint32(make([]byte, 0, 4+3*len(f.slots)), crc32.ChecksumIEEE([]byte(f.name+"/"+f.key)))
}

func (f *follower) cursor() string {
	b := f.checksum()
	for _, slot := range f.slots {
		b = binary.AppendUvarint(b, uint64(f.after[slot]))
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func (f *follower) parse(cursor string) error {
	b, _ := base64.RawURLEncoding.DecodeString(cursor)
	b = b[min(4, len(b)):]
	for _, slot := range f.slots {
		number, size := binary.Uvarint(b)
		f.after[slot], b = max(0, int64(number)), b[max(0, size):]
	}
	if f.cursor() != cursor {
		return fmt.Errorf("saved: %.20q is no cursor of this feed: use one from an event of the same kind and key, or an empty one", cursor)
	}
	return nil
}
