package keyed

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/feed"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/vat"
)

// A slot has the objects whose keys fall into it, as long as this node has its lease.
type slot struct {
	*lease.Lease
	service *Service
	number  int
	ending  atomic.Pointer[ending]
	writes  commit.Lane
	feeds   map[string]*feed.Feed // by kind

	unhosted lock.Lock // record.updating of all objects that have a reminder, and cannot be hosted

	mu      sync.Mutex // guards the fields below
	remote  sessions   // of callers from other vats
	local   sessions
	objects map[string]*object
	alarms  [2]alarm
}

func newSlot(s *Service, number int, held database.Held) *slot {
	x := &slot{Lease: lease.New(held, s.member.Confirm), service: s, number: number, objects: map[string]*object{}, unhosted: lock.New()}
	x.alarms = [2]alarm{{queue: dueObjects}, {queue: dueReminders}}
	x.writes = commit.Lane{Queue: &s.writes, Held: held, Set: x.Set}
	x.feeds = map[string]*feed.Feed{}
	for kind := range s.Kinds {
		x.feeds[kind] = feed.New(kind, x.Lease, &x.writes)
		context.AfterFunc(x.Lost, x.feeds[kind].Notify) // Its followers go to the next node.
	}
	x.resume()
	return x
}

// An ending ends methods with vat.GoUntilShutdown when the slot moves: see activation.Backend.
type ending struct {
	context.Context
	stop context.CancelCauseFunc
}

// leavePatience is how long a slot waits for its callers to leave. Lost callers are usually noticed
// sooner.
const leavePatience = 5 * time.Second

// empty makes the callers leave, who first send the calls that are still on their way. It returns false if methods still run after patience.
func (x *slot) empty(patience time.Duration) bool {
	x.endSessions()
	until := time.Now().Add(leavePatience)
	if x.service.slots.IsAlone() { // Only callers at this node can still reach the object.
		until = time.Now().Add(leavePatience / 10)
	}
	x.awaitEnd(&x.remote, until)
	x.awaitEnd(&x.local, until)
	x.ending.Load().stop(lease.ErrElsewhere)
	return settle(patience, x)
}

func (x *slot) endSessions() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.remote.end()
	x.local.end()
}

// awaitEnd waits for the end of sessions whose callers were told to leave.
func (x *slot) awaitEnd(s *sessions, until time.Time) {
	if !await(until, func() bool { return s.open.Load() == 0 }) {
		x.service.Log.Warn("some callers of objects by key have not noticed that these move", "slot", x.number)
	}
}

// loseEarly ends the methods if the database is lost or the vat has closed: nobody would get their results.
func (x *slot) loseEarly() {
	select {
	case <-x.service.vat.Done():
	case <-x.Taken():
	case <-x.Lost.Done():
	}
	x.Lose()
}

// Abandon implements slots.Slot.
func (x *slot) Abandon() {
	x.Lose()
	x.endSessions()
	x.end(time.Now().Add(lease.Patience))
}

// end shuts down the objects, waits for their methods, and gives up the slot.
func (x *slot) end(until time.Time) {
	x.Finish()
	x.ending.Load().stop(lease.ErrElsewhere)
	x.mu.Lock()
	objects := x.objects
	x.objects = nil
	x.mu.Unlock()
	for _, o := range objects {
		if o.relay != nil {
			o.relay.End(lease.ErrElsewhere)
		}
		o.Close()
	}
	closeLease := func() error { return x.GiveUp(until, x.service.Log) }
	select {
	case <-x.service.vat.Done(): // The node ends like a crash. Methods that ignore their contexts may take long.
		x.Lose()
		closeLease = x.Close
	default:
	}
	if err := closeLease(); err != nil {
		x.service.Log.Warn("another node has to wait for a slot of the objects by key", "slot", x.number, "err", err)
	}
}

// open returns a reference to the object of a key.
func (x *slot) open(k *activation.Kind, key string) (capnp.Client, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	o, err := x.hostLocked(k, key)
	if err != nil {
		return capnp.Client{}, err
	}
	if o.relay != nil {
		if c := o.relay.Client(); c.IsValid() {
			return c, nil
		}
		o.relay.Hold().Release() // Nobody uses the old relay any more, but it still refers to the object.
	}
	c, relay := vat.NewRelay[capnp.Client](x.service.vat)
	relay.Answer(storeapi.WakeMethod.InterfaceID, func() capnp.Client { return capnp.ErrorClient(capnp.Unimplemented("only the host wakes an object")) })
	relay.Connect(o.Client.AddRef())
	o.relay = relay
	return c, nil
}

// hostLocked returns the object of a key. It reads nothing: the object reads its recipe at the
// first call. The caller must hold mu.
func (x *slot) hostLocked(k *activation.Kind, key string) (*object, error) {
	if x.objects == nil {
		return nil, lease.ErrElsewhere
	}
	id := storeapi.KeyID(k.Name, key)
	if o := x.objects[id]; o != nil {
		return o, nil
	}
	o, err := newObject(x, id, k, key)
	if err != nil {
		return nil, err
	}
	x.objects[id] = o
	return o, nil
}

// hosted returns the objects in memory.
func (x *slot) hosted() []*object {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Values(x.objects))
}

// sweep shuts down the servers of idle objects, and forgets those that nobody refers to.
func (x *slot) sweep() {
	for _, o := range x.hosted() {
		go func() { // The Shutdown of its server may take long.
			if o.Rest() {
				x.forget(o)
			}
		}()
	}
}

// forget ends the actor of an object that rests, if nobody refers to it.
func (x *slot) forget(o *object) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if o.relay != nil && !o.relay.IsUnused() {
		return
	}
	if x.objects[o.id] == o && !x.isWakingLocked(o.id) && o.Forget(false) {
		delete(x.objects, o.id)
		if o.relay != nil {
			o.relay.End(lease.ErrElsewhere) // It still refers to the object.
		}
	}
}

// The rest of this file hands slots to other nodes. Before a slot can move, its methods have to return. A method may wait for a call to an object of the same slot,
// for example if two objects call each other. Callers who have left the slot hold this call until the slot has moved. If the methods do not return soon,
// the callers come back for a moment, and leave the slot later.

const (
	// quietPatience is how long a slot waits for a moment without methods, before its callers leave.
	quietPatience = 100 * time.Millisecond

	// firstEmptying is how long the methods may take when the callers leave for the first time. It doubles.
	firstEmptying = 200 * time.Millisecond

	// returnPatience is how long callers come back, unless the methods return sooner.
	returnPatience = time.Second
)

// Leave implements slots.Slot.
func (x *slot) Leave() {
	go x.loseEarly()
	until := time.Now().Add(lease.Patience)
	settle(quietPatience, x)
	for patience := firstEmptying; !x.empty(patience) && x.Lost.Err() == nil && time.Until(until) > lease.Patience/2; patience *= 2 {
		x.resume()
		settle(returnPatience, x)
	}
	x.end(until)
}

// resume lets callers use a slot, at first or again.
func (x *slot) resume() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.remote.resume()
	x.local.resume()
	running, stop := context.WithCancelCause(context.Background())
	x.ending.Store(&ending{vat.WithShutdown(context.Background(), running), stop})
}

// finish lets running methods end that call other objects of this node. It is needed when no other node takes these objects over. Callers from other
// vats leave first, so that no more methods begin.
func finish(slots []*slot) {
	until := time.Now().Add(lease.Patience / 2)
	for _, x := range slots {
		x.mu.Lock()
		x.remote.end()
		x.mu.Unlock()
	}
	for _, x := range slots {
		x.awaitEnd(&x.remote, until)
		x.ending.Load().stop(lease.ErrElsewhere)
	}
	settle(time.Until(until), slots...)
}

// settle waits until all calls on the slots have returned. It returns false if that takes longer than patience.
func settle(patience time.Duration, slots ...*slot) bool {
	var waiting atomic.Int64 // objects with calls that have not begun
	for _, x := range slots {
		for _, o := range x.hosted() {
			if a := o.Actor(); a != nil {
				waiting.Add(1)
				if !a.Do(func() { waiting.Add(-1) }) {
					waiting.Add(-1)
				}
			}
		}
	}
	return await(time.Now().Add(patience), func() bool {
		return waiting.Load() == 0 && !slices.ContainsFunc(slots, func(x *slot) bool { return x.IsBusy() })
	})
}

// await waits until isOver returns true. It returns false if that takes too long.
func await(until time.Time, isOver func() bool) bool {
	for pause := time.Millisecond; !isOver(); pause = min(2*pause, 50*time.Millisecond) {
		if !time.Now().Before(until) {
			return false
		}
		time.Sleep(pause)
	}
	return true
}
