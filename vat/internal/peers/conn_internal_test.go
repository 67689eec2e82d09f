package peers

import (
	"testing"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// TestSmallBuffer shows that the buffer of small frames has no room for large ones. The limits count only the bytes of frames, so a peer
// that doesn't read would keep many times as much.
func TestSmallBuffer(t *testing.T) {
	out := make([]rpc.Message, 64)
	for i := range out {
		if out[i].Kind = rpc.Finish; i%2 == 1 {
			out[i].Kind, out[i].Payload.Size = rpc.Return, maxSmall+8
		}
	}
	c := &conn{peer: &peer{all: new(Peers)}, codec: new(wire.Codec)}
	frame, err := c.appendSmall(out)
	if err != nil || cap(c.small.frames) > frameOverhead {
		t.Errorf("a frame of %d bytes keeps %d: %v", len(frame), cap(c.small.frames), err)
	}
}
