package host

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/vatwork/vatwork/actors"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

// withDefaults checks p, and fills its zero numbers and durations from d.
func withDefaults(p, d actors.Policy) (actors.Policy, error) {
	switch {
	case min(p.Within, p.Backoff, p.MaxBackoff, p.StopTimeout) < 0:
		return p, fmt.Errorf("actors: Policy has a negative time: %+v", p)
	case p.On < actors.Restart || p.On > actors.Escalate:
		return p, fmt.Errorf("actors: Policy.On is %d: want Restart, Stop or Escalate", p.On)
	case p.Children < actors.OneForOne || p.Children > actors.RestForOne:
		return p, fmt.Errorf("actors: Policy.Children is %d: want OneForOne, OneForAll or RestForOne", p.Children)
	}
	p.Restarts, p.Within = cmp.Or(p.Restarts, d.Restarts), cmp.Or(p.Within, d.Within)
	p.Backoff, p.MaxBackoff = cmp.Or(p.Backoff, d.Backoff), max(cmp.Or(p.MaxBackoff, d.MaxBackoff), p.Backoff)
	p.StopTimeout = cmp.Or(p.StopTimeout, d.StopTimeout)
	return p, nil
}

// settings are those of a host, with their defaults. Most hosts share defaultSettings, which saves memory. They never change.
type settings struct {
	policy    actors.Policy
	admission actors.Admission

	hasOwnBudget bool // Policy.Restarts was set for this actor
	hasOwnCalls  bool // Admission.Calls was set
}

var defaultSettings = settings{policy: actors.DefaultPolicy(), admission: actors.Admission{Calls: defaultCalls, Bytes: defaultBytes}}

// newSettings returns the settings of a host, whose parent has the settings parent.
func newSettings(cfg *Config, parent *settings) (*settings, error) {
	if parent == &defaultSettings && cfg.Policy == (actors.Policy{}) && cfg.Admission == (actors.Admission{}) {
		return parent, nil // The large frames below would often make a new goroutine's stack grow.
	}
	return ownSettings(cfg, parent)
}

func ownSettings(cfg *Config, parent *settings) (*settings, error) {
	p, err := withDefaults(cfg.Policy, parent.policy)
	a := cfg.Admission
	if a.Calls < 0 {
		err = fmt.Errorf("actors: Admission.Calls is %d: want zero for the default, or more", a.Calls)
	}
	a.Calls, a.Bytes = cmp.Or(a.Calls, defaultCalls), cmp.Or(a.Bytes, defaultBytes)
	switch own := (settings{p, a, cfg.Policy.Restarts != 0, cfg.Admission.Calls != 0}); own {
	case defaultSettings:
		return &defaultSettings, err
	case *parent:
		return parent, err
	default:
		return new(own), err
	}
}

// budget counts the restarts of one object. It has no clock.
type budget struct {
	policy *actors.Policy
	times  []time.Time // restarts that still count, oldest first

	retries int // failed starts in a row that don't count
}

// spend counts a restart, and returns the pause before it. ok is false if the object has to stop instead.
func (b *budget) spend(now time.Time) (wait time.Duration, ok bool) {
	if b.policy.On != actors.Restart {
		return 0, false
	}
	b.retries = 0
	for len(b.times) > 0 && now.Sub(b.times[0]) >= b.policy.Within {
		b.times = b.times[1:]
	}
	n := len(b.times)
	if n >= b.policy.Restarts {
		return 0, false
	}
	wait = backoff(b.policy, n)
	b.times = append(b.times, now.Add(wait)) // Counted from now, a pause longer than Within would reset the backoff.
	return wait, true
}

// retry is like spend, for a restart that doesn't count.
func (b *budget) retry() (wait time.Duration, ok bool) {
	b.retries++
	return backoff(b.policy, max(len(b.times), 1)+b.retries-1), b.policy.On == actors.Restart
}

// backoff returns the pause before a restart that follows n others. Its jitter only lengthens the pause: with shorter
// ones, an actor could use up its restarts during an outage that its policy was written to outlast.
func backoff(p *actors.Policy, n int) time.Duration {
	if n == 0 {
		return 0
	}
	d := clock.Backoff{First: p.Backoff, Max: p.MaxBackoff, IsExact: true}.At(n - 1)
	return d + rand.N(min(d/2, p.MaxBackoff-d)+1)
}
