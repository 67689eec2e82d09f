package propsactor

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
)

// A cause is the reason why a stop has kept messages from a member.
type cause uint8

const (
	afterPoison cause = iota
	inChild
	afterFailure
	stillRunning
	inStash
	inContinuation
	numCauses
)

// These complete an error for each cause.
var (
	problems = [numCauses]string{
		afterPoison:    "were dropped, because their receivers had been poisoned",
		inChild:        "were dropped, because their receivers stopped with their parents",
		afterFailure:   "were dropped, because their receivers had failed, and could not restart",
		stillRunning:   "were unfinished, because their receivers were still running",
		inStash:        "were dropped, because they were in a stash",
		inContinuation: "were unfinished, because their continuations of ReenterAfter had not run",
	}
	remedies = [numCauses]string{
		afterPoison:    "let the senders finish first, as by waiting for each one's PoisonFuture in BeforeStop" + orIgnore,
		inChild:        "in the parent's Stopping, wait for each child's PoisonFuture, senders first" + orIgnore,
		afterFailure:   "fix the panic in the log, or allow more restarts with vat.Supervised",
		stillRunning:   "allow more time, or for a router, wait for each routee's PoisonFuture in its parent's Stopping",
		inStash:        "protoactor replays a stash only in a restart, so let that succeed before the stop",
		inContinuation: "wait in BeforeStop until the actor has finished its jobs" + orIgnore,
	}
)

const orIgnore = "; or, for heartbeats, polls, goodbyes and acknowledgments that may be lost, let their types implement actor.IgnoreDeadLetterLogging"

// A loss is a member's name, and why it has missed messages.
type loss struct {
	name  string
	cause cause
}

// maxNamed is how many receivers an error names for each cause.
const maxNamed = 5

// interrupt notes that m stops because its host does, and not because the program has stopped it. If the vat is stopping, the messages
// that m misses from now on are losses.
func (m *Member) interrupt() {
	m.isInterrupted.Store(true)
	if cfg := &m.actor.cfg; cfg.Stopping.Err() != nil {
		cfg.Members.interrupted.Store(m.pid.Id, m)
	}
}

// countDropped counts the jobs of a member that has terminated. It must run before the member's goroutine goes on, and discards
// its mailbox.
func (m *Member) countDropped() {
	if !m.isInterrupted.Load() {
		return
	}
	m.isCounted.Store(true)
	n := m.mailbox.limit(m.mailbox.jobs.Swap(0))
	if !m.isTop {
		m.actor.droppedBelow.Add(int64(n))
	}
	m.countLoss(m.causeOfDrop(), n)
	m.countLoss(inStash, int(m.mailbox.stashed.Load()))
	m.countLoss(inContinuation, int(m.continuations.Load()))
}

// causeOfDrop returns why an interrupted member misses the messages in its mailbox, and later ones.
func (m *Member) causeOfDrop() cause {
	switch {
	case m.hasGivenUp.Load():
		return afterFailure
	case m.isTop:
		return afterPoison
	}
	return inChild
}

// countLoss records that an interrupted member has missed n messages, if the vat is stopping.
func (m *Member) countLoss(c cause, n int) {
	if n <= 0 || m.actor.cfg.Stopping.Err() == nil {
		return
	}
	ms := m.actor.cfg.Members
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if ms.dropped == nil {
		ms.dropped = map[loss]int{}
	}
	ms.dropped[loss{m.name(), c}] += n
}

// NoteDeadLetter reports whether the vat's stop has caused a dead letter, and then logs and counts it. It must run on the sender's
// goroutine. A member doesn't see all such messages, because a new PID with its ID leads straight to the dead letters.
func (ms *Members) NoteDeadLetter(letter *actor.DeadLetterEvent) bool {
	found, _ := ms.interrupted.Load(letter.PID.Id)
	m, ok := found.(*Member)
	if !ok || !isLocal(m.actor.cfg.System, letter.PID) {
		return false
	}
	m.actor.warnOfLateMessage(letter.Message)
	if kindOf(letter.Message) == job {
		m.countLoss(m.causeOfDrop(), 1)
	}
	return true
}

// isLocal reports whether pid belongs to system. One that was made before remote started has protoactor's default address.
func isLocal(system *actor.ActorSystem, pid *actor.PID) bool {
	return pid.Address == system.Address() || pid.Address == "nonhost"
}

// Losses describes the messages that the vat's stop has dropped, and the work of members that still run, such as routees. The result
// wraps closed. It is nil if there are no such messages.
func (ms *Members) Losses(closed error) error {
	all := map[loss]int{}
	for _, found := range ms.byPath.Range {
		if m := found.(*Member); m.isInterrupted.Load() || !m.isStopping.Load() {
			n := m.mailbox.queued()
			if m.mailbox.isBusy.Load() {
				n++
			}
			all[loss{m.name(), stillRunning}] += n
			all[loss{m.name(), inStash}] += int(m.mailbox.stashed.Load())
			all[loss{m.name(), inContinuation}] += int(m.continuations.Load())
		}
	}
	ms.mu.Lock()
	for l, n := range ms.dropped {
		all[l] += n
	}
	ms.mu.Unlock()

	largestFirst := slices.SortedFunc(maps.Keys(all), func(a, b loss) int { return cmp.Or(all[b]-all[a], strings.Compare(a.name, b.name)) })
	var errs []error
	for c := range numCauses {
		total, receivers := 0, []string(nil)
		for _, l := range largestFirst {
			if l.cause == c && all[l] > 0 {
				total += all[l]
				receivers = append(receivers, fmt.Sprintf("%d for %s", all[l], l.name))
			}
		}
		if more := len(receivers) - maxNamed; more > 0 {
			receivers = append(receivers[:maxNamed], fmt.Sprintf("the rest for %d more", more))
		}
		if total > 0 {
			errs = append(errs, fmt.Errorf("%d messages to protoactor-go actors %s (%s): %s (see docs/protoactor.md#stopping): %w",
				total, problems[c], strings.Join(receivers, ", "), remedies[c], closed))
		}
	}
	return errors.Join(errs...)
}
