package vat

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/actors"
)

const maxCollectedLines = 20 // warnings per minute about actors that the garbage collector stops; beyond: they are only counted

// collectedLog limits the warnings about collected actors, because a program may end thousands that way on purpose.
type collectedLog struct {
	mu       sync.Mutex
	since    time.Time
	lines    int // since then
	unlogged int
}

// add reports whether to log a warning, and how many were left out since the previous one.
func (l *collectedLog) add() (isLogged bool, unlogged int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.since) >= time.Minute {
		l.since, l.lines = now, 0
	}
	if l.lines == maxCollectedLines {
		l.unlogged++
		return false, 0
	}
	l.lines++
	unlogged, l.unlogged = l.unlogged, 0
	return true, unlogged
}

// Collected is called just before Host.Close if the garbage collector has dropped the actor's last reference. It warns
// if the program may still expect something of the actor.
func (o *owner) Collected() {
	has := o.purpose()
	if has == "" || o.host.IsEnding() {
		return
	}
	isLogged, unlogged := o.vat.collected.add()
	if !isLogged {
		return
	}
	attrs := []any{"object", o.host.Name(), "has", has}
	if unlogged > 0 {
		attrs = append(attrs, "earlier ones not logged", unlogged)
	}
	o.vat.log.Warn("actor stops because its last reference was garbage collected: "+
		"spawn it with vat.KeepAlive to keep it, or release the reference to stop it quietly", attrs...)
}

// purpose returns a sign that the actor matters even without a reference, or "".
func (o *owner) purpose() string {
	switch {
	case o.host.HasTimers():
		return "a timer or monitor"
	case slices.ContainsFunc(o.host.Children(), func(h *actors.Host) bool {
		child, ok := h.Owner().(*owner)
		return ok && (!child.isPermanent || child.purpose() != "") // Only the pool holds its workers.
	}):
		return "children"
	case o.isNamed && !o.isPermanent:
		return "a name"
	}
	return ""
}
