package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// maxTasks bounds the tasks of runLater.
const maxTasks = 64

// lifecycle has the stages of a node, and its goroutines. A node can close without leaving.
type lifecycle struct {
	joined  chan struct{}   // closed when Start has joined the cluster
	leaving context.Context // ends when Leave is called
	closing context.Context // ends when Close is called

	beginLeave, beginClose context.CancelFunc

	tasks sync.WaitGroup // all goroutines of this package
	later chan struct{}  // holds one value for each task of runLater

	// spawning is held while a task starts, and during beginClose. No other lock is taken meanwhile.
	spawning sync.Mutex
}

// HasLeft reports whether Leave was called.
func (l *lifecycle) HasLeft() bool { return l.leaving.Err() != nil }

// spawn runs a task on another goroutine, for which Close waits. It returns false if the node is closing.
func (l *lifecycle) spawn(task func()) bool {
	l.spawning.Lock()
	defer l.spawning.Unlock()
	if l.closing.Err() != nil {
		return false
	}
	l.tasks.Go(task)
	return true
}

// runLater runs a task on another goroutine when the node has joined, and until it leaves. Notifications of memberlist use it, because they
// must not call memberlist. If too many tasks wait or run, runLater drops the new one: gossip has the same effect later.
func (l *lifecycle) runLater(task func()) {
	select {
	case l.later <- struct{}{}:
	default:
		return
	}
	isStarted := l.spawn(func() {
		defer func() { <-l.later }()
		select {
		case <-l.joined:
		case <-l.closing.Done():
			return
		}
		if !l.HasLeft() {
			task()
		}
	})
	if !isStarted {
		<-l.later
	}
}

// wait waits for a pause. It returns false as soon as the node leaves or closes.
func (l *lifecycle) wait(pause time.Duration) bool {
	select {
	case <-time.After(pause):
		return true
	case <-l.leaving.Done():
	case <-l.closing.Done():
	}
	return false
}

// Close stops gossiping. When it returns, the ports are closed and no callback is running or will run. It may be called
// repeatedly and concurrently, but not from a callback.
//
// memberlist does not wait for a probe or an exchange in progress, so its goroutine may run for
// about ten more seconds.
func (n *Node) Close() error { return n.close() }

func (n *Node) shutDown() error {
	n.stop()
	if err := n.list.Shutdown(); err != nil {
		return fmt.Errorf("cluster: close: %w", err)
	}
	return nil
}

// stop ends the callbacks and the streams, and waits until all goroutines of the node have ended.
func (l *lifecycle) stop() {
	l.spawning.Lock()
	l.beginClose()
	l.spawning.Unlock()
	l.tasks.Wait()
}
