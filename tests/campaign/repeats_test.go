package campaign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/testutil/bykind"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
	"github.com/vatwork/vatwork/vat"
)

// This file has the operations whose methods the runtime repeats. Each first tries what would take effect twice or not at all,
// and does what the error says if that is refused. checkJournal then finds a line that is doubled or lost.

// Beside the campaign's faults, the first run of some methods fails with one of these.
var (
	errOutage  = exc.New(exc.Disconnected, "", "a service that the method needs is down")
	errTimeout = fmt.Errorf("a service that the method needs is slow: %w", context.DeadlineExceeded)
)

// auditKey is the journal that the others call. It calls none, so there are no cycles.
var auditKey = journalKey(journalCount - 1)

// isFirstRun reports whether no method has run for line yet, on any node.
func (l *ledger) isFirstRun(line string) bool {
	_, hasRun := l.firstRuns.LoadOrStore(line, nil)
	return !hasRun
}

// expect records that a journal has to get a line.
func (l *ledger) expect(key, line string) {
	l.locked(func() { l.promised[key] = append(l.promised[key], line) })
}

// Audit runs as a keyed call, a message or a reminder.
func (j *journal) Audit(ctx context.Context, line string) error {
	audit := bykind.At[api.Journal](saved.Node(ctx), "journal", auditKey)
	_, err := audit.Append(ctx, line)
	if err != nil && strings.Contains(err.Error(), "use saved.Send") {
		_, err = audit.Append(vat.WithIdempotencyKey(ctx, line), line)
	}
	if err != nil {
		return err
	}
	if j.expect(auditKey, line); j.isFirstRun(line) && len(line)%2 == 0 {
		return errOutage
	}
	_, err = j.append(ctx, line, saved.StartWrite)
	return err
}

func (j *journal) Send(ctx context.Context, line, to string) error {
	send := func(key string) saved.Change {
		return saved.Send(func(ctx context.Context) error {
			if key != "" {
				ctx = vat.WithIdempotencyKey(ctx, key)
			}
			return bykind.At[api.Journal](saved.Node(ctx), "journal", to).Audit(ctx, line)
		})
	}
	err := saved.Write(ctx, send(fmt.Sprint(len(line)))) // Other senders choose the same key.
	if errors.Is(err, saved.InvalidArgument) {
		err = saved.Write(ctx, saved.Recipe(j.JournalState), send(""))
	}
	return err
}

func (j *journal) Check(ctx context.Context, line string) error {
	if j.checking[line] {
		j.fail("at most once", "%q ran again on the same memory", line)
	}
	j.checking[line] = true
	if j.isFirstRun(line) && len(line)%2 == 0 {
		return errTimeout
	}
	select { // A fault may cancel the call meanwhile.
	case <-time.After(20 * time.Millisecond):
	case <-ctx.Done():
		return ctx.Err()
	}
	_, err := j.append(ctx, line, saved.StartWrite)
	return err
}

// bookFee is a reminder whose first run goes on after its write.
func (j *journal) bookFee(ctx context.Context, line string) error {
	if _, err := j.append(ctx, line, saved.Write); err != nil || !j.isFirstRun(line) {
		return err
	}
	if len(line)%2 == 0 {
		_, _ = bykind.At[api.Journal](saved.Node(ctx), "journal", auditKey).Lines(ctx) // This is refused.
	}
	return errOutage
}

// newLine returns a unique line. The parity of its length, which is random, chooses what its method does.
func (c *campaign) newLine(r *rand.Rand, prefix string) string {
	return c.unique(prefix) + strings.Repeat("+", r.IntN(2))
}

// auditedJournal is like journal, but never chooses auditKey.
func (c *caller) auditedJournal(r *rand.Rand) (api.Journal, string) {
	key := journalKey(r.IntN(journalCount - 1))
	return bykind.At[api.Journal](c.at, "journal", key), key
}

func (c *caller) auditWithKey(ctx context.Context, r *rand.Rand) error {
	j, key := c.auditedJournal(r)
	return c.retryLine(ctx, key, c.newLine(r, "audit from "+c.name), j.Audit)
}

// retryLine makes a keyed call that appends a line.
func (c *campaign) retryLine(ctx context.Context, key, line string, call func(context.Context, string) error) error {
	err := vat.RetryWithKey(ctx, func(ctx context.Context) error { return call(ctx, line) })
	if err == nil {
		c.expect(key, line)
	}
	return err
}

func (c *caller) sendAudit(ctx context.Context, r *rand.Rand) error {
	from, _ := c.journal(r)
	_, to := c.auditedJournal(r)
	line := c.newLine(r, "message")
	err := from.Send(ctx, line, to)
	if err == nil {
		c.expect(to, line)
	}
	return err
}

func (c *caller) remindAndGoOn(ctx context.Context, r *rand.Rand) error {
	j, key := c.auditedJournal(r)
	line := c.newLine(r, []string{"fee", "audit"}[r.IntN(2)])
	err := j.Remind(ctx, line, r.Uint32N(3000))
	if err == nil {
		c.expect(key, line)
	}
	return err
}

// appendTwice makes two equal calls in one RetryWithKey. The second must not pass for a retry.
func (c *caller) appendTwice(ctx context.Context, r *rand.Rand) error {
	j, _ := c.journal(r)
	line := c.unique("repeated line from " + c.name)
	err := vat.RetryWithKey(ctx, func(ctx context.Context) error {
		if _, err := j.Append(ctx, line); err != nil {
			return err
		}
		_, err := j.Append(ctx, line)
		return err
	})
	if err == nil {
		c.fail("acknowledged", "both calls for %q have succeeded, but they had the same key", line)
	} else if errors.Is(err, vat.KeyUnsupported) {
		return nil
	}
	return err
}

// retryAsGuest is a guest's keyed call on the journal with a key. If its method fails, the retry may not run it again.
func (c *campaign) retryAsGuest(ctx context.Context, r *rand.Rand, j api.Journal, key string) error {
	line, call := c.newLine(r, "keyed line from a guest"), []func(context.Context, string) error{j.Check, j.Audit}[r.IntN(2)]
	err := c.retryLine(ctx, key, line, func(ctx context.Context, line string) error {
		err := call(ctx, line)
		if err != nil && strings.Contains(err.Error(), "is slow") {
			return cmp.Or(ctx.Err(), call(ctx, line))
		}
		return err
	})
	if errors.Is(err, vat.KeyOutcomeLost) {
		return nil
	}
	return err
}
