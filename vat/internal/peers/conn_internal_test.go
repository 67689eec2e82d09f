package peers

import (
	"testing"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// TestJoinedMemory shows that no memory is set aside for messages that won't be joined. The limits count only the bytes of frames, so a peer
// that doesn't read would keep many times as much.
func TestJoinedMemory(t *testing.T) {
	out := make([]rpc.Message, 64)
	for i := range out {
		if out[i].Kind = rpc.Finish; i%2 == 1 {
			out[i].Kind, out[i].Payload.Size = rpc.Return, maxJoined+8
		}
	}
	c := &conn{peer: &peer{all: new(Peers)}, codec: new(wire.Codec)}
	frame, err := c.join(out)
	if err != nil || cap(c.joined) > smallFrame {
		t.Errorf("a frame of %d bytes keeps %d: %v", len(frame), cap(c.joined), err)
	}
}
