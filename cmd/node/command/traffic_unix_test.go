//go:build unix

package command

import (
	"bufio"
	"bytes"
	"database/sql"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lib/pq"
)

// A cost is what a client receives from PostgreSQL.
type cost struct{ statements, rows, bytes int }

func (c cost) String() string { return fmt.Sprintf("%5d %6d %9d", c.statements, c.rows, c.bytes) }

// A traffic counts the cost of the connections that it dials.
type traffic struct {
	mu       sync.Mutex
	total    cost
	running  int             // statements
	lastUsed time.Time       // of any connection
	ranges   map[string]bool // see rangeIn

	skipsRenewals bool
}

func (m *traffic) open(t *testing.T, address string) *sql.DB {
	connector := must(pq.NewConnector(address))
	connector.Dialer(m)
	pool := sql.OpenDB(connector)
	pool.SetMaxIdleConns(17)
	t.Cleanup(func() { pool.Close() })
	return pool
}

func (m *traffic) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return m.Dial(network, address)
}

func (m *traffic) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &countedConn{Conn: conn, traffic: m, from: bufio.NewReader(conn)}, nil
}

// take returns the cost since the last call.
func (m *traffic) take() cost {
	m.mu.Lock()
	defer m.mu.Unlock()
	total := m.total
	m.total, m.ranges = cost{}, map[string]bool{}
	return total
}

// skipRenewals stops counting the renewals of the node's membership.
func (m *traffic) skipRenewals() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.skipsRenewals = true
}

// rangeIn finds the store and the prefix in a statement that reads a range, as lib/pq gets it.
var rangeIn = regexp.MustCompile(`store = '([^']*)'::text AND key >= decode\('([0-9a-f]*)'`)

// awaitRanges waits for background work: until ranges whose prefixes begin with the given one were read for all shards.
func (m *traffic) awaitRanges(prefix string) {
	m.await(func() bool {
		count := 0
		for r := range m.ranges {
			if strings.HasPrefix(r, hex.EncodeToString([]byte(prefix))) {
				count++
			}
		}
		return count >= 256
	})
	m.awaitIdle()
}

// awaitIdle waits for the statements that follow an operation, such as the removal of a delivered message.
func (m *traffic) awaitIdle() {
	began := time.Now()
	m.await(func() bool {
		return m.running == 0 && min(time.Since(began), time.Since(m.lastUsed)) > 500*time.Millisecond
	})
}

func (m *traffic) await(isDone func() bool) {
	for done := false; !done; time.Sleep(10 * time.Millisecond) {
		m.mu.Lock()
		done = isDone()
		m.mu.Unlock()
	}
}

type countedConn struct {
	net.Conn
	*traffic
	from      *bufio.Reader
	left      int // bytes of the current message
	isOpen    bool
	isRunning bool
	isSkipped bool // the running statement doesn't count
}

func (c *countedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	if c.isOpen && !c.isRunning && b[0] != 'X' {
		c.isRunning, c.isSkipped = true, c.skipsRenewals && bytes.Contains(b, []byte("WITH own AS"))
		c.running++
	}
	if found := rangeIn.FindSubmatch(b); found != nil {
		c.ranges[string(found[2])+" "+string(found[1])] = true
	}
	c.mu.Unlock()
	return c.Conn.Write(b)
}

// Read returns parts of one message at a time. It doesn't count those that open the connection.
func (c *countedConn) Read(b []byte) (int, error) {
	if c.left == 0 {
		header, err := c.from.Peek(5)
		if err != nil {
			return 0, err
		}
		c.left = 1 + int(binary.BigEndian.Uint32(header[1:]))
		c.count(header[0], c.left)
	}
	n, err := io.LimitReader(c.from, int64(c.left)).Read(b)
	c.left -= n
	return n, err
}

func (c *countedConn) count(messageType byte, size int) {
	const dataRow, readyForQuery = 'D', 'Z'
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastUsed = time.Now()
	if !c.isOpen {
		c.isOpen = messageType == readyForQuery
		return
	}
	if messageType == readyForQuery {
		c.isRunning = false
		c.running--
	}
	if c.isSkipped {
		return
	}
	c.total.bytes += size
	switch messageType {
	case dataRow:
		c.total.rows++
	case readyForQuery:
		c.total.statements++
	}
}
