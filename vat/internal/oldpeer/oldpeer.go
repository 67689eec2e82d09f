package oldpeer

import (
	"slices"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/transport"
)

// A Conn sets requireEarlyCancellationWorkaround in its Finishes: a canceled call must still begin. Old versions do not know the
// field, and true is its default.
type Conn struct {
	transport.Conn

	// HalfOfAll leaves out the questions with even ids.
	HalfOfAll bool
}

// WriteFrames implements transport.Conn.
func (c Conn) WriteFrames(frames [][]byte) error {
	frames = slices.Clone(frames)
	for i, f := range frames {
		frames[i] = c.withDefault(f)
	}
	return c.Conn.WriteFrames(frames)
}

// withDefault returns f. If f is a Finish, it asks for requireEarlyCancellationWorkaround, which is the default in rpc.capnp.
func (c Conn) withDefault(f []byte) []byte {
	old := slices.Clone(f)
	msg, err := capnp.Unmarshal(old) // in place
	if err != nil {
		return f
	}
	m, err := rpc.ReadRootMessage(msg)
	if err != nil || m.Which() != rpc.Message_Which_finish {
		return f
	}
	finish, err := m.Finish()
	if err != nil || c.HalfOfAll && finish.QuestionId()%2 == 0 {
		return f
	}
	finish.SetRequireEarlyCancellationWorkaround(true)
	return old
}
