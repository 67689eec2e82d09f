package guests

import (
	"errors"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/transport"
)

// TestRefusalAfterQuery checks the reasons for refusing a guest whose introducer a node has been asked about. A node of an earlier
// release fails that query.
func TestRefusalAfterQuery(t *testing.T) {
	c := NewClientDoor(1, nil, nil, func() string { return "node at 10.0.0.1" })
	refusal := func(err error) error {
		q := &memberQuery{done: make(chan struct{}), err: err}
		close(q.done)
		return c.refusal(t.Context(), map[transport.VatID]*memberQuery{"plain:bob": q})
	}
	if err := refusal(nil); err != errNotIntroduced {
		t.Errorf("if the introducer is no member, the reason is %v", err)
	}
	err := refusal(errors.New("unimplemented"))
	if want := "has failed: asked node at 10.0.0.1 about bob: unimplemented"; !strings.HasSuffix(err.Error(), want) {
		t.Errorf("the log gets %q, want it to end in %q", err, want)
	}
	if got, want := errcode.PublicText(err), "the query to its node has failed: (details withheld)"; !strings.HasSuffix(got, want) {
		t.Errorf("the guest gets %q, want it to end in %q", got, want)
	}
}
