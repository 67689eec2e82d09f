package session

import (
	"errors"
	"fmt"
	"testing"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A peer may retry after ErrClosed, but not after a method's own error that wraps it or has the same text.
func TestClosedForPeer(t *testing.T) {
	s := newTestbed().s
	for name, tt := range map[string]struct {
		err  *rpc.Exception
		want rpc.ExceptionType
	}{
		"itself":               {rpc.ErrClosed, rpc.Disconnected},
		"passed on":            {rpc.ErrClosed.BeforeRun().AfterRun(), rpc.Disconnected},
		"wrapped without text": {rpc.Wrap(rpc.Failed, errors.Join(rpc.ErrClosed, nil)), rpc.Disconnected},
		"wrapped with text":    {rpc.Wrap(rpc.Failed, fmt.Errorf("charged, but no receipt: %w", rpc.ErrClosed)), rpc.Failed},
		"same text":            {rpc.Wrap(rpc.Failed, errors.New(rpc.ErrClosed.Reason)), rpc.Failed},
	} {
		if got := s.forPeer(tt.err).Type; got != tt.want {
			t.Errorf("%s: the peer gets type %v, want %v", name, got, tt.want)
		}
	}
}
