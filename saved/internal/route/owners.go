package route

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/vat"
)

// owners says which node has each slot, as one of the nodes has told the callers.
type owners struct {
	asking lock.Lock // held while a node is asked; guards the fields below
	known  answer

	using sync.Mutex // guards the fields below
	users int
	stop  context.CancelFunc // ends watch
}

// An answer is one of storeapi.Host.Owners.
type answer struct {
	nodes   []string // that share the slots
	slots   []string // the node of each slot, or ""; nil if a node has to be asked
	version uint64
	by      string // the node that answered
}

// doubt makes owner ask again, unless it already knows another node for the slot. If ctx ends first, it finishes in the background.
func (o *owners) doubt(ctx context.Context, slot int, node string) {
	select {
	case o.asking <- struct{}{}:
	case <-ctx.Done():
		go o.doubt(context.Background(), slot, node)
		return
	}
	defer o.asking.Unlock()
	if o.known.slots != nil && o.known.slots[slot] == node {
		o.known.slots = nil
	}
}

// owner returns the node that has a slot.
func (k *Kind) owner(ctx context.Context, slot int) (string, error) {
	o := &k.owners
	select {
	case o.asking <- struct{}{}:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	defer o.asking.Unlock()
	if o.known.slots == nil {
		now, err := k.ask(ctx, o.known, 0)
		if err != nil {
			return "", err
		}
		o.known = now
	}
	node := o.known.slots[slot]
	if node == "" {
		o.known.slots = nil
		return "", exception.Disconnected("no node has the slot %d of the objects by key yet", slot)
	}
	return node, nil
}

// learn tells the slots who has them, unless k knows a later answer already.
func (k *Kind) learn(now answer) {
	o := &k.owners
	o.asking.Lock()
	isLate := now.version < o.known.version
	if !isLate {
		o.known = now
	}
	o.asking.Unlock()
	if isLate {
		return
	}
	for i, s := range k.slots {
		s.check(now.slots[i])
	}
}

// maxAsked limits the nodes that ask contacts at once, besides the one that the group leads to.
const maxAsked = 3

// ask returns the owners of the slots, and waits until their version is greater than seen. The group of the kind may lead to a node that has just
// failed, which nobody notices for a second. So ask also contacts the node that has given the last answer, and some others. It takes the first answer.
func (k *Kind) ask(ctx context.Context, last answer, seen uint64) (now answer, err error) {
	all, nodes := []string{storeapi.GroupName(k.name)}, slices.Clone(last.nodes)
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	if i := slices.Index(nodes, last.by); i >= 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	for _, node := range nodes[:min(maxAsked, len(nodes))] {
		all = append(all, storeapi.HostName(node))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type reply struct {
		answer
		err error
	}
	replies := make(chan reply, len(all))
	for _, name := range all {
		go func() {
			now, err := k.askOne(ctx, name, seen)
			replies <- reply{now, err}
		}()
	}
	for range all {
		r := <-replies
		if now, err = r.answer, r.err; err == nil {
			break
		}
	}
	return now, err
}

func (k *Kind) askOne(ctx context.Context, name string, seen uint64) (now answer, err error) {
	host, err := k.find(ctx, name)
	if err != nil {
		return now, err
	}
	defer host.Release()
	nodes, places, version, err := host.Owners(ctx, seen)
	if err != nil {
		return now, err
	}
	if len(places) != storeapi.Slots {
		return now, fmt.Errorf("the objects by key of the kind %q have %d slots, and this program knows %d", k.name, len(places), storeapi.Slots)
	}
	now = answer{nodes, make([]string, storeapi.Slots), version, string(vat.HostOf(k.vat, host))}
	for i, place := range places {
		if place > 0 && int(place) <= len(nodes) {
			now.slots[i] = nodes[place-1]
		}
	}
	return now, nil
}

// use keeps watch running until the caller calls end. Several slots can use it at once.
func (k *Kind) use() (end func()) {
	o := &k.owners
	o.using.Lock()
	defer o.using.Unlock()
	if o.users++; o.users == 1 {
		var ctx context.Context
		ctx, o.stop = context.WithCancel(k.running)
		go k.watch(ctx)
	}
	return func() {
		o.using.Lock()
		defer o.using.Unlock()
		if o.users--; o.users == 0 {
			o.stop()
		}
	}
}

// watchPause is the time between an answer and the next question of watch. Slots often move one after the other.
const watchPause = 30 * time.Millisecond

// How long watch waits for an answer before it asks other nodes. All nodes that it has asked may have failed, or be cut off.
const (
	watchPatience = 5 * time.Second // for a changed list of owners
	askPatience   = time.Second     // for the current list; doubled with each failure
)

// watch tells the slots when another node has taken them, until ctx ends. The last owner may hang, and then it cannot tell them. While no slot
// moves, watch only waits for answers.
func (k *Kind) watch(ctx context.Context) {
	for seen, timeout := uint64(0), askPatience; ctx.Err() == nil; {
		o := &k.owners
		o.asking.Lock()
		last := o.known
		o.asking.Unlock()
		patient, cancel := context.WithTimeout(ctx, timeout)
		now, err := k.ask(patient, last, seen)
		cancel()
		pause := lastPause
		switch {
		case err == nil:
			pause, timeout = watchPause, watchPatience
			k.learn(now)
		case seen > 0:
			timeout = askPatience
		default:
			timeout = min(2*timeout, watchPatience)
		}
		seen = now.version // After an error, the next question needs no news.
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}
