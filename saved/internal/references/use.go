package references

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
	"weak"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/vat"
)

// inUse has what a store keeps in memory: the references in use, and the objects to which they lead.
type inUse struct {
	store *Store

	mu         sync.Mutex // guards the fields below; locked after Store.revoking
	references map[digest]*usedReference
	accesses   map[digest]weak.Pointer[access]
	expiries   map[digest]*time.Timer // end the accesses that have an end
	objects    map[string]*object
	hosted     int // objects so far, for the names of their actors
}

// A usedReference is a saved reference in use. It forwards calls to the object until it is revoked.
type usedReference struct {
	relay  *vat.Relay
	object *object
}

// An access is the context of all calls on one saved reference. Revoke ends it. Only relays, calls, guests and the references that
// narrowed calls have returned hold it: the store has a weak pointer. So Revoke also reaches calls whose callers have released the reference, without counting calls.
type access struct {
	context.Context
	end    context.CancelCauseFunc
	terms  storeapi.Terms
	relays []weak.Pointer[vat.Relay] // that are bound to it; guarded by inUse.mu
}

// Client returns a reference of the program that hosts the object. It ends with the last saved reference.
func (s *Store) Client(ctx context.Context, object string) (capnp.Client, error) {
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	k, _, err := s.readObject(ctx, object)
	if err != nil {
		return capnp.Client{}, err
	}
	return s.inUse.client(&reference{storeapi.Reference{Object: []byte(object)}, ownDigest(object)}, k)
}

// ownDigest returns a digest that stands for the host's own reference to an object. It is shorter than other digests.
func ownDigest(object string) digest { return digest(object) }

// client returns a client for a reference to an object of the kind k. The caller holds Store.revoking for reading.
func (u *inUse) client(r *reference, k *Kind) (capnp.Client, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := u.store
	if s.running.Err() != nil {
		return capnp.Client{}, errClosed
	}
	if s.database().Lost.Err() != nil {
		return capnp.Client{}, lease.ErrElsewhere // It was lost while the reference was read.
	}
	if used := u.references[r.digest]; used != nil {
		if c := used.relay.Client(); c.IsValid() {
			return c, nil
		}
		u.dropLocked(r.digest) // Nobody uses it any more, but sweep has not noticed yet.
	}
	id := string(r.Object)
	o := u.objects[id]
	if o == nil {
		var err error
		if o, err = u.hostLocked(id, k); err != nil {
			return capnp.Client{}, err
		}
		u.objects[id] = o
	}
	v, a := s.Node.Vat(), u.accessLocked(r)
	c, relay := vat.NewRelayWith[capnp.Client](v, vat.RelayConfig{
		Context: a,
		Only:    methodsOf(r.Terms),
		Answer: map[uint64]func() capnp.Client{
			persistentMethod.InterfaceID: func() capnp.Client { return vat.ToClient(v, s.newSaver(r.digest)) },
			originMethod.InterfaceID:     func() capnp.Client { return vat.ToClient(v, s.newOrigin(r.digest)) },
		},
	})
	a.relays = append(slices.DeleteFunc(a.relays, func(x weak.Pointer[vat.Relay]) bool { return x.Value() == nil }), weak.Make(relay))
	relay.Connect(o.Client.AddRef())
	o.uses++
	o.isSpare = false
	u.references[r.digest] = &usedReference{relay, o}
	return c, nil
}

// access returns the access of a reference. The caller holds Store.revoking for reading.
func (u *inUse) access(r *reference) *access {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.accessLocked(r)
}

func (u *inUse) accessLocked(r *reference) *access {
	a := u.accesses[r.digest].Value()
	if a == nil {
		a = &access{terms: r.Terms}
		a.Context, a.end = context.WithCancelCause(context.Background())
		u.accesses[r.digest] = weak.Make(a)
	}
	if d := r.digest; r.Terms.Expires != 0 && u.expiries[d] == nil {
		u.expiries[d] = time.AfterFunc(time.Until(storeapi.Time(r.Terms.Expires)), func() { u.end(d, errExpired) })
	}
	return a
}

// forgetAccessLocked removes the access of a reference, and its timer.
func (u *inUse) forgetAccessLocked(d digest) {
	if timer := u.expiries[d]; timer != nil {
		timer.Stop()
	}
	delete(u.expiries, d)
	delete(u.accesses, d)
}

const maxHolders = 64 // holders of one saved reference that a list shows; beyond: the rest is left out

// holders returns the ids of the vats that hold each reference.
func (u *inUse) holders() map[digest][]string {
	digests := map[*vat.Relay]digest{}
	u.mu.Lock()
	for d, weak := range u.accesses {
		if a := weak.Value(); a != nil {
			for _, relay := range a.relays {
				digests[relay.Value()] = d
			}
		}
	}
	u.mu.Unlock()
	if len(digests) == 0 {
		return nil
	}
	all := map[digest][]string{}
	for relay, ids := range u.store.Node.Vat().RelayHolders() {
		for _, id := range ids {
			if d, ok := digests[relay]; ok && len(all[d]) < maxHolders && !slices.Contains(all[d], string(id)) {
				all[d] = append(all[d], string(id))
			}
		}
	}
	return all
}

// dropLocked forgets a reference that nothing uses any more. The caller must hold mu.
func (u *inUse) dropLocked(d digest) {
	used := u.references[d]
	delete(u.references, d)
	used.object.uses--
	used.relay.Hold().Release()
}

// end makes the calls on a reference fail with err, including those that are running.
func (u *inUse) end(d digest, err error) {
	u.mu.Lock()
	used := u.references[d]
	if used != nil {
		delete(u.references, d)
		used.object.uses--
	}
	a := u.accesses[d].Value()
	u.forgetAccessLocked(d)
	u.mu.Unlock()
	if used != nil {
		used.relay.End(err)
	}
	if a != nil {
		a.end(err)
	}
}

// endExpired ends the use of references that end before now. Their entries stay. Their timers are late if the clock was set, or the machine
// has slept.
func (u *inUse) endExpired(now time.Time) {
	u.endWhere(errExpired, func(t storeapi.Terms) bool { return hasExpired(t, now) })
}

// stopExpiries stops the timers of a closed store, which would keep it in memory.
func (u *inUse) stopExpiries() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, timer := range u.expiries {
		timer.Stop()
	}
}

// endWhere ends the use of references with certain terms.
func (u *inUse) endWhere(err error, isMeant func(storeapi.Terms) bool) {
	u.mu.Lock()
	accesses := maps.Clone(u.accesses)
	u.mu.Unlock()
	for d, weak := range accesses {
		if a := weak.Value(); a != nil && isMeant(a.terms) {
			u.end(d, err)
		}
	}
}

// endAll makes all calls fail with err, and shuts down all objects.
func (u *inUse) endAll(err error) {
	u.mu.Lock()
	used, objects := u.references, u.objects
	u.references, u.objects = map[digest]*usedReference{}, map[string]*object{}
	u.mu.Unlock()
	for _, x := range used {
		x.relay.End(err)
	}
	for _, o := range objects {
		o.Close()
	}
}

// dropUnused forgets references that nothing uses any more, and accesses without calls.
func (u *inUse) dropUnused() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for d, used := range u.references {
		if used.relay.IsUnused() {
			u.dropLocked(d)
		}
	}
	for d, a := range u.accesses {
		if a.Value() == nil {
			u.forgetAccessLocked(d)
		}
	}
}

// shutDownIdle shuts down the objects that had no calls since it was last called.
func (u *inUse) shutDownIdle() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, o := range u.objects {
		go func() { // Its Shutdown may take long.
			if o.Rest() {
				u.forget(o)
			}
		}()
	}
}

// forget ends the actor of a resting object if no reference has led to it since the last call of forget. The wait gives a call time to begin if its
// reference was released immediately.
func (u *inUse) forget(o *object) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if o.uses > 0 || u.objects[o.id] != o { // The id may already belong to a newer actor.
		return
	}
	if !o.isSpare {
		o.isSpare = true
	} else if o.Forget(false) {
		delete(u.objects, o.id)
	}
}

// retire ends the actor of an object without references. It returns false if a method still runs.
func (u *inUse) retire(id string) bool {
	u.mu.Lock()
	o := u.objects[id]
	u.mu.Unlock()
	if o == nil {
		return true
	}
	if !o.Forget(true) {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.objects[id] == o {
		delete(u.objects, id)
	}
	return true
}
