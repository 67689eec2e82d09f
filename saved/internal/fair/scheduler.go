package fair

import (
	"container/list"
	"math"
	"slices"
	"sync"
	"time"
)

// SlowAfter is how long a task counts toward its burst.
const SlowAfter = 250 * time.Millisecond

// A party belongs to the first tier whose bound is above the places that it holds. It may start a task while all parties
// together hold less than the tier's share.
//
// So large parties leave a quarter of the places to those that hold fewer than four, and using those up takes at least
// Places/16 parties. The last eighth is for groups that hold little.
var tiers = [...]struct {
	below      int
	sixteenths int
	bursts     int // in units of Config.Burst
}{{4, 14, 4}, {32, 10, 1}, {256, 9, 1}, {math.MaxInt, 8, 1}}

// Config has the settings of a Scheduler.
type Config struct {
	Lock     sync.Locker // guards the scheduler and its tickets; callers hold it
	Places   int
	Burst    int         // tasks that large parties start together
	MayStart func() bool // After it has returned false, waiting tasks need a call of Dispatch.
}

// A Party is who a task counts against.
type Party struct {
	Group     string // Many parties that are in trouble in one group don't stop another group.
	Kind, Key string
}

// A Task is work that waits for places.
type Task interface {
	// Start begins the work, and returns how many places it takes until Done is called. If it returns 0, the task is
	// dropped. If isCrowded is true, it should take as few as it can. Start must not block.
	Start(isCrowded bool) (places int)
}

// A Ticket is a task's state in a Scheduler. The zero value is neither waiting nor running.
type Ticket struct {
	task    Task
	party   *party
	element *list.Element // in party.waiting, or in a burst; otherwise nil
	places  int           // 0 while it waits
	tier    int           // in which it has started
	began   time.Time
}

type party struct {
	Party
	group   *group
	held    int
	waiting list.List     // of *Ticket
	turn    *list.Element // in group.turns[tier], while it has waiting tasks
	tier    int
}

type group struct {
	name  string
	held  int
	turns [len(tiers)]list.List // of *party
}

// A Scheduler starts tasks in a fair order. It has no goroutine.
type Scheduler struct {
	Config
	held    int
	parties map[Party]*party // with waiting or running tasks
	groups  []*group
	next    int                   // the group whose turn it is
	bursts  [len(tiers)]list.List // of *Ticket, oldest first

	hasTimer      bool
	isDispatching bool
}

// New returns a Scheduler without tasks.
func New(c Config) *Scheduler { return &Scheduler{Config: c, parties: map[Party]*party{}} }

// Add queues a task behind the others of its party. It may start before Add returns.
func (s *Scheduler) Add(t *Ticket, of Party, task Task) {
	p := s.parties[of]
	if p == nil {
		i := slices.IndexFunc(s.groups, func(g *group) bool { return g.name == of.Group })
		if i < 0 {
			i, s.groups = len(s.groups), append(s.groups, &group{name: of.Group})
		}
		p = &party{Party: of, group: s.groups[i]}
		s.parties[of] = p
	}
	*t = Ticket{task: task, party: p, element: p.waiting.PushBack(t)}
	s.requeue(p)
	s.Dispatch()
}

// Done frees the places of a running task, or cancels a waiting one.
func (s *Scheduler) Done(t *Ticket) {
	p := t.party
	if t.places == 0 {
		p.waiting.Remove(t.element)
	} else if t.element != nil {
		s.bursts[t.tier].Remove(t.element)
	}
	wasRunning := t.places > 0
	s.hold(p, -t.places)
	*t = Ticket{}
	if wasRunning {
		s.Dispatch()
	}
}

func (s *Scheduler) hold(p *party, places int) {
	s.held += places
	p.group.held += places
	p.held += places
	s.requeue(p)
}

// requeue puts a party into the queue of its tier, and forgets one without tasks.
func (s *Scheduler) requeue(p *party) {
	tier := 0
	for p.held >= tiers[tier].below {
		tier++
	}
	if p.turn != nil && (tier != p.tier || p.waiting.Len() == 0) {
		p.group.turns[p.tier].Remove(p.turn)
		p.turn = nil
	}
	switch p.tier = tier; {
	case p.waiting.Len() == 0 && p.held == 0:
		delete(s.parties, p.Party)
	case p.waiting.Len() > 0 && p.turn == nil:
		p.turn = p.group.turns[tier].PushBack(p)
	}
}

// Dispatch starts as many tasks as the limits allow.
func (s *Scheduler) Dispatch() {
	if s.isDispatching { // A task's Start has added another.
		return
	}
	s.isDispatching = true
	for idle := 0; idle < len(s.groups); {
		p := s.pick(s.groups[s.next])
		s.next = (s.next + 1) % len(s.groups)
		if idle++; p != nil {
			s.start(p)
			idle = 0
		}
	}
	s.isDispatching = false
}

// pick returns the party of a group that may start a task now, or nil.
func (s *Scheduler) pick(g *group) *party {
	for tier := range tiers {
		if g.turns[tier].Len() == 0 {
			continue
		}
		share := tiers[tier].sixteenths
		if g.held <= s.Places/64 {
			share = 16
		}
		if s.held*16 < s.Places*share && s.hasRoomInBurst(tier) && s.MayStart() {
			return g.turns[tier].Front().Value.(*party)
		}
	}
	return nil
}

// hasRoomInBurst reports whether a task of a tier may start. If not, it has Dispatch called when one has become slow.
func (s *Scheduler) hasRoomInBurst(tier int) bool {
	burst := &s.bursts[tier]
	if burst.Len() < s.Burst*tiers[tier].bursts {
		return true
	}
	oldest := burst.Front().Value.(*Ticket)
	left := SlowAfter - time.Since(oldest.began)
	if left <= 0 {
		burst.Remove(oldest.element)
		oldest.element = nil
		return true
	}
	if !s.hasTimer {
		s.hasTimer = true
		time.AfterFunc(left, func() {
			s.Lock.Lock()
			defer s.Lock.Unlock()
			s.hasTimer = false
			s.Dispatch()
		})
	}
	return false
}

func (s *Scheduler) start(p *party) {
	t := p.waiting.Remove(p.waiting.Front()).(*Ticket)
	task, tier := t.task, p.tier
	*t = Ticket{} // If the task declines, it may have used the ticket again by the time Start returns.
	p.group.turns[tier].MoveToBack(p.turn)
	s.hold(p, 1)
	places := task.Start(s.held*2 > s.Places)
	if places > 0 {
		*t = Ticket{party: p, element: s.bursts[tier].PushBack(t), places: places, tier: tier, began: time.Now()}
	}
	s.hold(p, places-1)
}
