package web

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat"
)

// keyMark begins the path element "vatwork-retry:KEY:MILLISECONDS", which client/retry.js puts before a method's name. Cap'n Web
// has no metadata. No schema can have such a name, so a node that doesn't know it fails the call instead of ignoring the key.
const keyMark = "vatwork-retry:"

// A retryKey is the idempotency key of a call in retryWithKey. It is zero for other calls.
type retryKey struct {
	text string
	// deadline is when the page gives up. Without it, the call could wait for its object until the key has expired, and then run
	// again. A sleeping page can't cancel it.
	deadline time.Time
}

// cutKey removes a key from the end of the path to a call's object. It leaves a malformed one, so that the call finds no object.
func cutKey(path []string) ([]string, retryKey) {
	if len(path) == 0 {
		return path, retryKey{}
	}
	last := len(path) - 1
	element, isKey := strings.CutPrefix(path[last], keyMark)
	if !isKey {
		return path, retryKey{}
	}
	key, left, _ := strings.Cut(element, ":")
	milliseconds, err := strconv.ParseUint(left, 10, 32)
	if err != nil || key == "" || len(capability.PagePrefix)+len(element) > capability.MaxKeyBytes {
		return path, retryKey{}
	}
	timeout := min(time.Duration(milliseconds)*time.Millisecond, capability.RetryFor)
	return slices.Delete(path, last, last+1), retryKey{capability.PagePrefix + key, time.Now().Add(timeout)}
}

// check refuses a keyed call whose results take pipelined calls. Those have no key, so each attempt could run them.
func (k retryKey) check(m *method) error {
	if k.text != "" && len(m.promised) > 0 {
		return fmt.Errorf("%w: %s returns a reference, so call it with live, and pass the result to retryWithKey", vat.KeyUnsupported, m.MethodName)
	}
	return nil
}

// addTo returns the context for the call. The capability.PageCall in ctx makes the key an outsider's.
func (k retryKey) addTo(ctx context.Context) (context.Context, context.CancelFunc) {
	if k.text == "" {
		return ctx, func() {}
	}
	return context.WithDeadline(vat.WithIdempotencyKey(ctx, k.text), k.deadline)
}
