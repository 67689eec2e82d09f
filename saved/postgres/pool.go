package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// A connector takes connections from the program's pool, and keeps that pool usable while a server is unreachable.
type connector struct {
	*sql.DB
	isLibPQ bool
	log     func() *slog.Logger

	dials     atomic.Int32   // running calls of dial
	connects  atomic.Int32   // those of them that began below the pool's limit, and so wait for the driver
	spare     chan *sql.Conn // unbuffered; passes connections to callers of acquire whose own attempt is slow
	isProbing atomic.Bool    // see probeIdle
	probed    atomic.Int64   // how often probeIdle has released a working connection
	warnSlow  sync.Once
}

const (
	// dialTimeout outlasts the two minutes that Linux waits for a silent host, so that a driver without
	// connect_timeout still gets to the next host.
	dialTimeout = 3 * time.Minute
	maxDials    = 64 // background attempts to connect to PostgreSQL; beyond: further attempts are canceled with their statement

	slowDial    = 100 * time.Millisecond // after this time, acquire takes any connection that becomes free
	cancelGrace = 100 * time.Millisecond // how long a statement can still finish after its caller has left
)

// An acquisition tells await what acquire is waiting for. Its flags stay set if the context ends first.
type acquisition struct {
	isWaiting atomic.Bool // The pool had no idle connection.
	isDialing atomic.Bool // acquire has also started a dial.
}

// acquisitionKey is the context key of an *acquisition.
type acquisitionKey struct{}

// acquire returns a connection, which the caller passes to release or discard.
//
// Connecting continues after ctx ends, and a later caller gets the connection. If the first host of the address is
// down, every attempt begins with the driver's connect_timeout, which can be longer than any statement may take.
func (p *connector) acquire(ctx context.Context) (*sql.Conn, error) {
	if p.Stats().Idle > 0 {
		return p.Conn(ctx)
	}
	mayDial := p.dials.Load() < maxDials
	if wait, ok := ctx.Value(acquisitionKey{}).(*acquisition); ok {
		wait.isWaiting.Store(true)
		wait.isDialing.Store(mayDial)
		defer func() {
			if ctx.Err() == nil {
				wait.isWaiting.Store(false)
				wait.isDialing.Store(false)
			}
		}()
	}
	if !mayDial {
		return p.Conn(ctx)
	}
	own, failed, left := make(chan *sql.Conn), make(chan error, 1), make(chan struct{})
	defer close(left)
	p.dials.Add(1)
	go func() {
		defer p.dials.Add(-1)
		conn, err := p.dial()
		if err != nil {
			failed <- err
			return
		}
		select {
		case own <- conn:
		case <-left:
			p.release(conn)
		}
	}()
	var spare chan *sql.Conn
	for slow := time.After(slowDial); ; {
		select {
		case <-slow:
			spare = p.spare
		case conn := <-own:
			return conn, nil
		case conn := <-spare:
			return conn, nil
		case err := <-failed:
			return nil, err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (p *connector) dial() (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	if !p.isFull() {
		p.connects.Add(1)
		defer p.connects.Add(-1)
	}
	defer time.AfterFunc(10*time.Second, func() {
		p.warnSlow.Do(func() {
			message := "no connection to PostgreSQL after 10s"
			if !p.isExhausted() {
				message += ": if its address has several hosts, add connect_timeout=2"
			}
			p.log().Warn(message, "err", p.explainWait())
		})
	}).Stop()
	return p.Conn(ctx)
}

func (p *connector) isFull() bool {
	s := p.Stats()
	return s.MaxOpenConnections > 0 && s.InUse >= s.MaxOpenConnections
}

// isExhausted reports whether callers wait because of the pool's limit. Attempts to connect count toward that limit, so
// an unreachable server fills the pool, too.
func (p *connector) isExhausted() bool { return p.isFull() && p.connects.Load() == 0 }

// A poolTimeout is handled like errNoAnswer, but names the pool as a cause.
type poolTimeout string

func (e poolTimeout) Error() string { return string(e) }
func (e poolTimeout) Unwrap() error { return errNoAnswer }

// explainWait returns the error for a caller that has waited too long for a connection.
func (p *connector) explainWait() error {
	switch {
	case p.isExhausted():
		return poolTimeout(fmt.Sprintf("the connection pool is exhausted (%d in use or connecting): "+
			"give the store its own pool, or raise SetMaxOpenConns", p.Stats().MaxOpenConnections))
	case p.isLibPQ:
		return errNoAnswer
	}
	// To database/sql, waiting for a pgxpool looks like connecting.
	return poolTimeout("timed out getting a connection: the server is unreachable, or the driver's own pool (such as a pgxpool) is exhausted")
}

// release gives a working connection to a waiting caller of acquire, or back to the pool.
func (p *connector) release(conn *sql.Conn) {
	select {
	case p.spare <- conn:
	default:
		_ = conn.Close()
	}
}

// discard closes a connection instead of returning it to the pool.
func discard(conn *sql.Conn) {
	closePgx(conn)
	_ = conn.Raw(func(any) error { return driver.ErrBadConn })
	_ = conn.Close()
}

// interruptible calls f, which uses conn, and interrupts it soon after ctx ends. An interrupted connection must be
// discarded. Since it can be expensive to replace, f gets cancelGrace to finish, unless the server has timed out.
func (p *connector) interruptible(ctx context.Context, conn *sql.Conn, f func(context.Context)) (isInterrupted bool) {
	// When a context ends, lib/pq only asks the server to cancel, and keeps waiting for its answer. A silent connection
	// would take up a place in the pool until TCP gives up, after 15 minutes. Closing ends the wait. lib/pq allows that
	// while a statement runs, but Raw would wait for the statement.
	var socket driver.Conn
	if p.isLibPQ {
		_ = conn.Raw(func(c any) error { socket, _ = c.(driver.Conn); return nil })
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	finished, decided := make(chan struct{}), make(chan bool, 1)
	stop := context.AfterFunc(ctx, func() {
		if !errors.Is(context.Cause(ctx), errNoAnswer) {
			select {
			case <-finished:
				decided <- false
				return
			case <-time.After(cancelGrace):
			}
		}
		cancel()
		select { // The driver has to see the canceled context first, or it won't cancel the statement at the server.
		case <-finished:
		case <-time.After(cancelGrace):
			if socket != nil {
				_ = socket.Close()
			}
		}
		decided <- true
	})
	f(running)
	close(finished)
	return !stop() && <-decided
}

// probeIdle pings all idle connections in the background, and closes those that don't answer in time. When a server
// vanishes, all of its connections go silent, and each would otherwise cost one statement its whole timeout.
func (p *connector) probeIdle(timeout time.Duration) {
	if p.isProbing.Swap(true) {
		return
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, errNoAnswer)
	var acquiring, probing sync.WaitGroup
	idle := p.Stats().Idle
	acquiring.Add(idle)
	for range idle {
		probing.Go(func() {
			conn, err := p.Conn(ctx)
			if acquiring.Done(); err != nil {
				return
			}
			if p.interruptible(ctx, conn, func(ctx context.Context) { err = conn.PingContext(ctx) }) || err != nil {
				discard(conn)
				return
			}
			acquiring.Wait() // Otherwise another probe could get this connection again, and miss a silent one.
			p.release(conn)
			p.probed.Add(1)
		})
	}
	context.AfterFunc(ctx, func() { p.isProbing.Store(false) })
	go func() {
		probing.Wait()
		cancel()
	}()
	for range 20 { // The caller's next statement should not get to a silent connection first.
		if p.Stats().Idle > 0 && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
}
