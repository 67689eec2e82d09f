package frametest

import (
	"encoding/binary"
	"runtime"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// must panics on an error that is not the subject of a test.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Numbered returns a frame with the number n, of at least size bytes.
func Numbered(n uint64, size int) []byte {
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	defer msg.Release()
	hello := must(vatnet.NewRootHello(seg))
	hello.SetEpoch(n)
	if size > 0 {
		vat := must(hello.NewVat())
		if err := vat.SetEd25519(make([]byte, size)); err != nil {
			panic(err)
		}
	}
	return must(msg.Marshal())
}

// Number returns the number of a frame from Numbered.
func Number(msg *capnp.Message) uint64 {
	return must(vatnet.ReadRootHello(msg)).Epoch()
}

// Frame returns the smallest frame with the number n.
func Frame(n uint64) []byte { return Numbered(n, 0) }

// Header returns the header of a frame whose segments have these numbers of words.
func Header(words ...uint32) []byte {
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(words)-1))
	for _, w := range words {
		b = binary.LittleEndian.AppendUint32(b, w)
	}
	for len(b)%8 != 0 {
		b = append(b, 0)
	}
	return b
}

// Allocated returns how many bytes f allocates.
func Allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
