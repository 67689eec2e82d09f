package ref

import (
	"bytes"
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/calls"
)

// Marshal encodes x as a message, in the format of the capnp command and other languages.
func Marshal(x Struct) ([]byte, error) {
	msg, err := newMessage(x)
	if err != nil {
		return nil, err
	}
	defer msg.Release()
	return msg.Marshal()
}

// MarshalPacked is like Marshal, but packs the message: most messages have many zeros.
func MarshalPacked(x Struct) ([]byte, error) {
	msg, err := newMessage(x)
	if err != nil {
		return nil, err
	}
	defer msg.Release()
	return msg.MarshalPacked()
}

var errStored = errors.New("a struct with references cannot be stored: save these as URIs, with package saved")

func newMessage(x Struct) (*capnp.Message, error) {
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	s, err := capnp.NewRootStruct(seg, x.CapnpSize())
	if err != nil {
		return nil, err
	}
	w := newWriter(s, new(calls.NewTable))
	x.WriteCapnp(w)
	if len(w.t.Refs) > 0 {
		w.t.Fail(errStored)
	}
	return msg, w.Err()
}

// Unmarshal decodes a message written by Marshal into x, which must be zero.
func Unmarshal(data []byte, x Struct) error {
	msg, err := capnp.Unmarshal(data)
	if err != nil {
		return err
	}
	return readMessage(msg, x, len(data))
}

// UnmarshalPacked is like Unmarshal, for a message written by MarshalPacked. The message can have up to 64 MiB.
func UnmarshalPacked(data []byte, x Struct) error {
	msg, err := capnp.NewPackedDecoder(bytes.NewReader(data)).Decode()
	if err != nil {
		return err
	}
	size, err := msg.TotalSize()
	if err != nil {
		return err
	}
	return readMessage(msg, x, int(size))
}

// leastRead is how many bytes may be read through the pointers of any message, as in package transport.
const leastRead = 64 << 20

func readMessage(msg *capnp.Message, x Struct, size int) error {
	msg.ResetReadLimit(max(leastRead, 4*uint64(size)))
	root, err := msg.Root()
	if err != nil {
		return err
	}
	r := newReader(capnp.Struct{}, new(calls.Table)).structOf(root)
	x.ReadCapnp(r)
	return r.Err()
}
