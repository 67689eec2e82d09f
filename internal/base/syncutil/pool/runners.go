package pool

import (
	"sync"
	"time"
)

// A Runners runs functions on goroutines, and keeps some of the goroutines for later functions. A new goroutine would have
// to grow its stack several times in a turn of a session, which takes longer than most turns. The zero value is ready
// for use.
type Runners struct {
	mu       sync.Mutex
	idle     []chan func() // one for each idle goroutine, which waits for its next function
	ended    bool
	trimming *time.Timer // calls trim; nil unless more than spareRunners have been idle since its last call
}

const (
	spareRunners = 4 // goroutines that stay idle for ever

	// Methods that wait for the same thing, such as a commit, end together, and the next ones begin right afterwards. So more goroutines stay for a moment.
	burstRunners = 256
	burstTime    = 200 * time.Millisecond
)

// Go runs f. It does not wait.
func (p *Runners) Go(f func()) {
	p.mu.Lock()
	last := len(p.idle) - 1
	if last < 0 {
		p.mu.Unlock()
		go p.run(f)
		return
	}
	next := p.idle[last] // the goroutine that ran last
	p.idle = p.idle[:last]
	p.mu.Unlock()
	next <- f // does not block: the channel has room for one function
}

func (p *Runners) run(f func()) {
	ClearLabels()
	next := make(chan func(), 1)
	for more := true; more; f, more = <-next {
		f()
		if !Recycle() || !p.rest(next) {
			return
		}
	}
}

// rest marks the goroutine that reads next as idle. It returns false if the goroutine has to end.
func (p *Runners) rest(next chan func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended || len(p.idle) >= burstRunners {
		return false
	}
	p.idle = append(p.idle, next)
	if len(p.idle) > spareRunners && p.trimming == nil {
		p.trimming = time.AfterFunc(burstTime, p.trim)
	}
	return true
}

// trim ends all idle goroutines but the spare ones.
func (p *Runners) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keepLocked(spareRunners)
}

func (p *Runners) keepLocked(most int) {
	if p.trimming != nil {
		p.trimming.Stop()
		p.trimming = nil
	}
	for ; len(p.idle) > most; p.idle = p.idle[1:] {
		close(p.idle[0])
	}
}

// End ends the idle goroutines, and the others after their functions. Go still works after that, but keeps no
// goroutine.
func (p *Runners) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	p.keepLocked(0)
}
