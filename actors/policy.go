package actors

import (
	"cmp"
	"fmt"
	"time"
)

// A Directive says what happens to an object when one of its methods panics.
type Directive int

const (
	// Restart makes a new instance of the object. After too many restarts, the object stops.
	Restart Directive = iota
	// Stop ends the object at once.
	Stop
	// Escalate ends the object and its vat.
	Escalate
)

// A Policy says how an object is supervised. The zero Policy means DefaultPolicy.
type Policy struct {
	On Directive

	// Restarts is how often an object may restart within the time Within. When it panics once more, it stops. 0 means
	// 10, and a negative number means never.
	Restarts int
	// Within is the time for which a restart counts. 0 means a minute.
	Within time.Duration

	// Backoff is the pause before the second restart within that time. The first restart has none, and each further
	// pause is twice as long, up to MaxBackoff. Calls wait meanwhile. 0 means 10 ms for Backoff, and 5 s for MaxBackoff.
	Backoff, MaxBackoff time.Duration
}

// DefaultPolicy restarts ten times a minute.
func DefaultPolicy() Policy {
	return Policy{Restarts: 10, Within: time.Minute, Backoff: 10 * time.Millisecond, MaxBackoff: 5 * time.Second}
}

func (p Policy) withDefaults() (Policy, error) {
	if min(p.Within, p.Backoff, p.MaxBackoff) < 0 {
		return p, fmt.Errorf("actors: Policy has a negative time: %+v", p)
	}
	if p.On < Restart || p.On > Escalate {
		return p, fmt.Errorf("actors: Policy.On is %d: want Restart, Stop or Escalate", p.On)
	}
	d := DefaultPolicy()
	p.Restarts, p.Within = cmp.Or(p.Restarts, d.Restarts), cmp.Or(p.Within, d.Within)
	p.Backoff, p.MaxBackoff = cmp.Or(p.Backoff, d.Backoff), cmp.Or(p.MaxBackoff, d.MaxBackoff)
	return p, nil
}

// settings are those of a host, with their defaults. Most hosts share defaultSettings, which saves memory. They never change.
type settings struct {
	policy    Policy
	admission Admission
}

var defaultSettings = settings{DefaultPolicy(), Admission{Calls: defaultCalls, Bytes: defaultBytes}}

func newSettings(p Policy, a Admission) (*settings, error) {
	if p == (Policy{}) && a == (Admission{}) {
		return &defaultSettings, nil
	}
	p, err := p.withDefaults()
	if a.Calls < 0 {
		err = fmt.Errorf("actors: Admission.Calls is %d: want zero for the default, or more", a.Calls)
	}
	a.Calls, a.Bytes = cmp.Or(a.Calls, defaultCalls), cmp.Or(a.Bytes, defaultBytes)
	return &settings{p, a}, err
}

// budget counts the restarts of one object. It has no clock.
type budget struct {
	policy *Policy
	times  []time.Time // restarts that still count, oldest first
}

// spend counts a restart, and returns the pause before it. ok is false if the object has to stop instead.
func (b *budget) spend(now time.Time) (wait time.Duration, ok bool) {
	if b.policy.On != Restart {
		return 0, false
	}
	for len(b.times) > 0 && now.Sub(b.times[0]) >= b.policy.Within {
		b.times = b.times[1:]
	}
	n := len(b.times)
	if n >= b.policy.Restarts {
		return 0, false
	}
	b.times = append(b.times, now)
	if n == 0 {
		return 0, true
	}
	wait = b.policy.Backoff
	for range n - 1 {
		if wait *= 2; wait >= b.policy.MaxBackoff {
			break
		}
	}
	return min(wait, b.policy.MaxBackoff), true
}
