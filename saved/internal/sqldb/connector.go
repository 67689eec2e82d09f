package sqldb

import (
	"context"
	"database/sql/driver"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

// A Connector connects one node to the server. It implements driver.Connector and driver.Driver.
type Connector struct {
	server *Server

	mu      sync.Mutex // guards the fields below
	rand    *rand.Rand
	latency time.Duration // at most, of a statement
	isDead  bool          // the node was killed: nothing arrives any more
	healthy time.Time     // until then, statements and answers are late or lost
	silent  time.Time     // until then, the node hangs, and sends nothing
	shaky   time.Time     // until then, connections break
	full    time.Time     // until then, the server refuses many writes
	muted   time.Time     // until then, the answers to writes are lost
	down    time.Time     // until then, there are no connections
	cut     chan struct{} // closed and replaced when all connections break
}

func (l *Connector) Connect(context.Context) (driver.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.down) {
		return nil, ErrBroken
	}
	return &conn{l, l.cut}, nil
}

func (l *Connector) Driver() driver.Driver            { return l }
func (l *Connector) Open(string) (driver.Conn, error) { return l.Connect(context.Background()) }

// SetLatency sets the longest delay of a statement. The default is 1 ms, or 100 ms for one connector in four.
func (l *Connector) SetLatency(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latency = d
}

// Disturb makes the connector lose and delay statements for a while.
func (l *Connector) Disturb(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.healthy = time.Now().Add(d)
}

// Hang makes the connector pass nothing on for a while.
func (l *Connector) Hang(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.silent = time.Now().Add(d)
}

// Shake makes connections break for a while, each at any moment of a statement. The server may go on with that.
func (l *Connector) Shake(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shaky = time.Now().Add(d)
}

// Fill makes the server refuse half of all writes for a while, as if its disk were nearly full. The node keeps its slots, and later writes can succeed.
func (l *Connector) Fill(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.full = time.Now().Add(d)
}

func (l *Connector) refuses(statement string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.full) && isWrite(statement) && l.rand.IntN(2) == 0
}

func isWrite(statement string) bool {
	return strings.Contains(statement, "INSERT INTO vatwork_entries")
}

// Mute breaks the connection of each write after its commit, for a while. The node keeps its slots, and never learns the outcome.
func (l *Connector) Mute(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.muted = time.Now().Add(d)
}

// A diskFull is the error of a statement that the server has rolled back.
type diskFull struct{}

func (diskFull) Error() string    { return "no space left on device" }
func (diskFull) SQLState() string { return "53100" }

// BreakAll breaks all connections, and refuses new ones for a while. The server goes on with the statements that have arrived.
func (l *Connector) BreakAll(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = time.Now().Add(d)
	close(l.cut)
	l.cut = make(chan struct{})
}

// Kill drops all statements from now on, including those that are on their way.
func (l *Connector) Kill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isDead = true
}

// A fate is what happens to a statement.
type fate struct {
	request, work, answer time.Duration // delays: on the way there, in the server, and on the way back
	isLost                bool          // the statement does not arrive
	isBroken              bool          // the client gets an error in place of the answer, half-way through work
}

func (l *Connector) fate(statement string) (f fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isDead {
		return fate{answer: time.Minute, isLost: true}
	}
	if silent := time.Until(l.silent); silent > 0 {
		return fate{request: silent}
	}
	if time.Now().Before(l.muted) && isWrite(statement) {
		return fate{isBroken: true}
	}
	if time.Now().Before(l.shaky) {
		switch l.rand.IntN(8) {
		case 0:
			return fate{isBroken: true, isLost: true}
		case 1:
			return fate{isBroken: true}
		case 2:
			return fate{isBroken: true, work: time.Duration(l.rand.Int64N(int64(time.Second)))}
		}
	}
	late := time.Until(l.healthy)
	if late <= 0 {
		return fate{request: time.Duration(l.rand.Int64N(int64(l.latency) + 1)).Truncate(time.Millisecond)}
	}
	late += time.Duration(l.rand.IntN(500)) * time.Millisecond
	switch l.rand.IntN(8) {
	case 0:
		return fate{isBroken: true, isLost: true}
	case 1:
		return fate{isBroken: true}
	case 2:
		return fate{isBroken: true, work: late}
	case 3:
		return fate{answer: late, isLost: true, isBroken: true}
	case 4:
		return fate{answer: late}
	case 5:
		return fate{work: late}
	case 6:
		return fate{request: late / 2, answer: late / 2}
	}
	return fate{request: late}
}

// ErrBroken is the error of a statement whose outcome is unknown.
var ErrBroken = errors.New("the connection is broken")

// A conn is a connection. Transactions and prepared statements are not needed.
type conn struct {
	*Connector
	cut <-chan struct{} // closed when the connection breaks
}

// run runs a statement.
func (c *conn) run(ctx context.Context, statement string, args []driver.NamedValue) (answer result, err error) {
	// Package postgres sends these two only to drivers that it doesn't know. They get no delay or fault, so that
	// simulations have the timing of lib/pq and pgx.
	switch {
	case strings.HasPrefix(statement, "SELECT transaction_timestamp()"):
		return row(true, ""), nil
	case statement == "BEGIN": // The connection is about to be closed.
		return result{}, nil
	}
	if c.refuses(statement) {
		time.Sleep(5 * time.Millisecond)
		return answer, diskFull{}
	}
	f := c.fate(statement)
	answers := make(chan result, 1)
	go func() { // It continues after the client has given up.
		time.Sleep(f.request)
		c.mu.Lock()
		f.isLost = f.isLost || c.isDead
		c.mu.Unlock()
		var a result
		if !f.isLost {
			a = c.server.run(statement, args, f.work)
		}
		time.Sleep(f.answer)
		answers <- a
	}()
	var broken <-chan time.Time
	if f.isBroken {
		broken = time.After(f.request + f.work/2)
	}
	select {
	case answer = <-answers:
		if f.isLost || f.isBroken {
			return answer, ErrBroken
		}
		return answer, nil
	case <-broken:
		return answer, ErrBroken
	case <-c.cut:
		return answer, ErrBroken
	case <-ctx.Done():
		return answer, ctx.Err()
	}
}

func (c *conn) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c *conn) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (c *conn) Close() error                        { return nil }

func (c *conn) QueryContext(ctx context.Context, statement string, args []driver.NamedValue) (driver.Rows, error) {
	a, err := c.run(ctx, statement, args)
	return &resultRows{a.rows}, err
}

func (c *conn) ExecContext(ctx context.Context, statement string, args []driver.NamedValue) (driver.Result, error) {
	a, err := c.run(ctx, statement, args)
	return driver.RowsAffected(a.changed), err
}
