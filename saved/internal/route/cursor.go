package route

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// A cursor is NUMBERS or NUMBERS.STAMPS, both in base64. NUMBERS is a checksum of the kind and the key, and then the last
// number of each slot as a varint. STAMPS has three bytes for each number other than 0. Versions without stamps accept
// only NUMBERS.
//
// The documented limit of 3,100 characters holds for up to 2^42 events in each slot.

func (f *follower) checksum() []byte {
	return binary.BigEndian.AppendUint32(make([]byte, 0, 4+3*len(f.slots)), crc32.ChecksumIEEE([]byte(f.name+"/"+f.key)))
}

func (f *follower) cursor() string {
	numbers, stamps := f.checksum(), make([]byte, 0, 3*len(f.slots))
	for _, slot := range f.slots {
		numbers = binary.AppendUvarint(numbers, uint64(f.after[slot]))
		if stamp := f.stamps[slot]; f.after[slot] > 0 {
			stamps = append(stamps, byte(stamp>>16), byte(stamp>>8), byte(stamp))
		}
	}
	if !f.showsStamps || len(stamps) == 0 {
		return base64.RawURLEncoding.EncodeToString(numbers)
	}
	return base64.RawURLEncoding.EncodeToString(numbers) + "." + base64.RawURLEncoding.EncodeToString(stamps)
}

func (f *follower) parse(cursor string) error {
	first, second, hasStamps := strings.Cut(cursor, ".")
	numbers, _ := base64.RawURLEncoding.DecodeString(first)
	stamps, _ := base64.RawURLEncoding.DecodeString(second)
	numbers, f.showsStamps = numbers[min(4, len(numbers)):], hasStamps
	for _, slot := range f.slots {
		number, size := binary.Uvarint(numbers)
		f.after[slot], numbers = max(0, int64(number)), numbers[max(0, size):]
		if f.after[slot] > 0 && len(stamps) >= 3 {
			f.stamps[slot], stamps = uint32(stamps[0])<<16|uint32(stamps[1])<<8|uint32(stamps[2]), stamps[3:]
		}
	}
	if f.cursor() != cursor {
		return fmt.Errorf("saved: %.20q is no cursor of this feed: use one from an event of the same kind and key, or an empty one", cursor)
	}
	return nil
}

// moveTo places f after an event. stamp is 0 if it is unknown.
func (f *follower) moveTo(slot uint16, number int64, stamp uint32) {
	if number != f.after[slot] || stamp != 0 {
		f.after[slot], f.stamps[slot] = number, stamp
	}
}

const (
	versionTimeout  = time.Second      // how long chooseFormat waits for a node
	versionInterval = 10 * time.Second // how often it asks again while there are old nodes
)

// chooseFormat turns on stamps in cursors, unless a node of an earlier version has slots: during a rolling upgrade, the
// consumer may resume on that node, which would reject them. A node that doesn't answer doesn't count.
func (f *follower) chooseFormat(ctx context.Context) {
	if f.showsStamps || time.Since(f.sawOldNode) < versionInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var hasOld atomic.Bool
	for slot, node := range f.owners.slots {
		if node == "" || slices.Index(f.owners.slots, node) < slot {
			continue
		}
		asking.Go(func() {
			parts, err := f.events(ctx, node, []storeapi.Position{{Slot: uint16(slot), After: -1}})
			if exc.IsType(err, exc.Unimplemented) || len(parts) > 0 && !parts[0].ChecksStamps {
				hasOld.Store(true)
			}
		})
	}
	asking.Wait()
	if f.showsStamps = !hasOld.Load(); !f.showsStamps {
		f.sawOldNode = time.Now()
	}
}
