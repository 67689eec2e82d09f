package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A KeyedRetry is one run of vat.RetryWithKey. All of its calls share a key, so an object would take a second call of a
// method for a retry of the first. Two checks refuse such a call:
//   - The sender remembers the calls of each attempt. It can't tell that two references lead to the same object.
//   - Until a call has failed, each has capability.FirstTryHeader, so the object knows that it is no retry.
type KeyedRetry struct {
	Key       string
	hasFailed atomic.Bool // A call has ended without a stored outcome, or an attempt has failed.
	hasInner  atomic.Bool // The function has run a RetryWithKey of its own.
}

// A keyedAttempt is one run of the function of vat.RetryWithKey.
type keyedAttempt struct {
	*KeyedRetry
	calls sync.Map // has a keyedTarget for each call that is under way, or has an outcome
}

type keyedTarget struct {
	source *Source // of a reference from At, whose results for one key share it
	ref    *Ref    // if source is nil
	method rpc.Method
}

type keyedAttemptKey struct{}

// NewKeyedRetry begins a run of vat.RetryWithKey with ctx.
func NewKeyedRetry(ctx context.Context) *KeyedRetry {
	if outer, isInner := ctx.Value(keyedAttemptKey{}).(*keyedAttempt); isInner {
		outer.hasInner.Store(true)
	}
	return &KeyedRetry{Key: capability.RetryPrefix + rand.Text()}
}

// MayRepeat reports whether another attempt is safe. It isn't after an inner RetryWithKey, which would get a new key.
func (r *KeyedRetry) MayRepeat() bool { return !r.hasInner.Load() }

// Attempt runs f, whose calls are one attempt. ctx must have r.Key.
func (r *KeyedRetry) Attempt(ctx context.Context, f func(context.Context) error) error {
	defer r.hasFailed.Store(true)
	return f(context.WithValue(ctx, keyedAttemptKey{}, &keyedAttempt{KeyedRetry: r}))
}

var firstTryMark = []string{capability.FirstTryHeader, "1"}

// joinAttempt refuses c, which has a key, if its attempt has already called the same method of the same reference.
func (c repeatedCall) joinAttempt() (err error) {
	a, _ := c.ctx.Value(keyedAttemptKey{}).(*keyedAttempt)
	if a == nil || a.Key != c.local.Caller.IdempotencyKey() {
		return nil
	}
	target := keyedTarget{source: c.to.source, method: c.local.Method}
	if target.source == nil {
		target.ref = c.to
	}
	if _, isTaken := a.calls.LoadOrStore(target, nil); isTaken {
		return unsupported(capability.SecondCall)
	}
	c.receipt.onEnd = Both(func(err error) {
		if err != nil && (IsTransient(err) || errors.Is(err, errcode.Code(rpc.NotRun))) {
			a.hasFailed.Store(true)
			a.calls.Delete(target) // The function may repeat the call by itself.
		}
	}, c.receipt.onEnd)
	if !a.hasFailed.Load() {
		c.local.Caller, err = callctx.AddImplicit(c.local.Caller, firstTryMark)
	}
	return err
}

// IsTransient reports whether a method has failed because of the runtime, and not by its own decision. An idempotency key
// doesn't store such an outcome.
func IsTransient(err error) bool {
	if e, ok := errors.AsType[*exc.Exception](err); ok && (e.Type == exc.Disconnected || e.Type == exc.Overloaded) || IsRefusal(err) {
		return true
	}
	for _, code := range []errcode.Code{Deadlock, errcode.Panicked, errcode.Stopped, session.Interrupted, errcode.NoSuchName} {
		if errors.Is(err, code) {
			return true
		}
	}
	isMarked := slices.ContainsFunc(fault.DetailsOf(err), func(d rpc.Detail) bool {
		return d.ID == errcode.AbortedID || d.ID == errcode.TransientID // from another vat, or passed on
	})
	return isMarked || errcode.IsAborted(err) || errors.Is(err, context.DeadlineExceeded)
}
