package setting

import (
	"strings"
	"testing"

	"github.com/vatwork/vatwork/cluster"
)

func TestExplainUnreadableKeys(t *testing.T) {
	err := &cluster.ConfigError{Field: "Keys", Advice: "permission denied"}
	if got := ExplainAddress("{Gossip}", "127.0.0.1:0", err); got == nil || strings.Contains(got.Error(), "127.0.0.1") {
		t.Errorf("ExplainAddress(%v) = %v, want nothing about the address", err, got)
	}
}

// TestText joins two errors, and shows them to an operator, who knows flags.
func TestText(t *testing.T) {
	err := Join(Errorf("{Listen} %s is in use", "x"), nil, Errorf("{Allow} and {Open}: give one"))
	flag := func(field string) string { return "--" + strings.ToLower(field) }
	const want = "--listen x is in use\n--allow and --open: give one"
	if got := err.(*Error).Text(flag); got != want {
		t.Errorf("Text() = %q, want %q", got, want)
	}
}
