package fault

import (
	"context"
	"errors"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
)

type incomparable []string

func (e incomparable) Error() string { return strings.Join(e, ", ") }

// IsFrom recognizes a method's own error, whatever it says, even where errors.Is can't.
func TestIsFrom(t *testing.T) {
	method := new(capnp.Method)
	for _, own := range []error{errors.New("no money"), incomparable{"no name", "no age"}, OfCall(method, "bob", errors.New("nested"))} {
		if !IsFrom(OfCall(method, "", Outcome(own, false)), own) {
			t.Errorf("%q isn't recognized as the method's error", own)
		}
		if IsFrom(OfCall(method, "", context.Canceled), own) {
			t.Errorf("a cancellation is taken for %q", own)
		}
	}
}
