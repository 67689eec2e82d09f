package peers

import (
	"testing"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

var programs, runtimes = rpc.Method{Interface: 0xc0ffee, Ordinal: 1}, rpc.Method{Interface: 0xc0ffee, Ordinal: 2}

func init() { builtin.Declare(stop.Background, runtimes) }

func TestIsResult(t *testing.T) {
	for name, c := range map[string]struct {
		m    rpc.Message
		want bool
	}{
		"results":           {rpc.Message{Kind: rpc.Return, Method: programs}, true},
		"failure":           {rpc.Message{Kind: rpc.Return, Method: programs, Returns: rpc.Failure}, true},
		"canceled":          {rpc.Message{Kind: rpc.Return, Method: programs, Returns: rpc.Canceled}, false},
		"answer to a probe": {rpc.Message{Kind: rpc.Return}, false},
		"background":        {rpc.Message{Kind: rpc.Return, Method: runtimes}, false},
		"call":              {rpc.Message{Kind: rpc.Call, Method: programs}, false},
	} {
		if got := isResult(&c.m); got != c.want {
			t.Errorf("%s: isResult() = %v", name, got)
		}
	}
}
