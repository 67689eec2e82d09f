package quick

import (
	"crypto/tls"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
)

// A TLS is a TLS connection that is a TryWriter. crypto/tls alone is none, because its connections break if the socket takes only a part of
// a record. So the records go into a queue, and from there to the socket, several in one system call.
type TLS struct {
	*tls.Conn
	records records
	sock    holdable // nil if the socket can't be held

	mu      sync.Mutex // held while a method writes
	ahead   int        // bytes at the beginning of the next write whose records are in the queue already
	isEnded bool       // the goodbye was sent, or that has failed
}

const (
	// PieceBytes is how much is encrypted for one system call. The peer decrypts one piece while this side encrypts the next.
	PieceBytes = 128 << 10
	// maxRecordBytes bounds the queue. Only a peer that asks for new keys again and again, and never reads, can fill it.
	maxRecordBytes = PieceBytes + PieceBytes/4
	// goodbyeWait is how long CloseWrite waits for the peer, as in crypto/tls.
	goodbyeWait = 5 * time.Second
)

// NewTLS returns nil if sock, the socket below conn, is no TryWriter. Otherwise, conn must write to below from now on, in place of sock.
// Its handshake must be done.
func NewTLS(conn *tls.Conn, sock io.Writer) (c *TLS, below io.Writer) {
	try, ok := sock.(TryWriter)
	if !ok {
		return nil, sock
	}
	c = &TLS{Conn: conn, records: records{try: try.TryWrite, write: sock.Write}}
	c.sock, _ = sock.(holdable)
	return c, &c.records
}

// recordOverhead is how many bytes TLS 1.3 adds to a record.
const recordOverhead = 22

// Read implements net.Conn. crypto/tls returns one record at a time, even if one system call has brought several. Then each of the
// peer's writes would get its own answer, and batches that have split could never merge again. So Read adds the other records.
func (c *TLS) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil || c.sock == nil || c.sock.lastRead() <= n+recordOverhead {
		return n, err
	}
	wasHeld := c.sock.hold(true)
	defer c.sock.hold(wasHeld)
	for n < len(p) && err == nil {
		var more int
		more, err = c.Conn.Read(p[n:])
		n += more
	}
	if errors.Is(err, os.ErrDeadlineExceeded) { // No complete record is left.
		err = nil
	}
	return n, err
}

// Write implements net.Conn.
func (c *TLS) Write(p []byte) (int, error) { return c.write(p, c.records.write) }

// TryWrite implements TryWriter. If it writes less than p, the next write must begin with the rest.
func (c *TLS) TryWrite(p []byte) (int, error) { return c.write(p, c.records.try) }

func (c *TLS) write(p []byte, to func([]byte) (int, error)) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) {
		if c.ahead == 0 {
			c.ahead = min(len(p)-n, PieceBytes)
			c.records.hold(c.ahead)
			if _, err := c.Conn.Write(p[n : n+c.ahead]); err != nil {
				c.ahead = 0
				return n, err
			}
		}
		if isEmpty, err := c.records.send(to); !isEmpty {
			return n, err
		}
		n, c.ahead = n+c.ahead, 0
	}
	return n, nil
}

// CloseWrite says goodbye in TLS.
func (c *TLS) CloseWrite() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.goodbyeLocked()
}

// Close implements net.Conn. As in crypto/tls, it says goodbye first, unless it has to end a write.
func (c *TLS) Close() error {
	if c.mu.TryLock() {
		if c.ahead == 0 && !c.isEnded {
			_ = c.goodbyeLocked() // The peer may be gone.
		}
		c.mu.Unlock()
	}
	return c.Conn.Close()
}

func (c *TLS) goodbyeLocked() error {
	c.isEnded = true
	c.records.hold(0)
	if err := c.Conn.CloseWrite(); err != nil {
		return err
	}
	_ = c.SetWriteDeadline(time.Now().Add(goodbyeWait)) // An error shows in send.
	_, err := c.records.send(c.records.write)
	return err
}

// records is the queue between crypto/tls and the socket. Its Write never waits for the peer: crypto/tls holds a lock meanwhile, which
// TryWrite needs, too.
type records struct {
	try, write func([]byte) (int, error) // of the socket

	mu     sync.Mutex // guards what follows
	queue  []byte     // nil while it is empty, so that idle connections keep no memory
	sent   int        // bytes of queue
	isHeld bool       // a method of TLS will send the queue, or does
}

var errRecords = errors.New("the peer asks for new TLS keys, but does not read them")

// hold makes Write collect records until send. They carry about n bytes.
func (r *records) hold(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isHeld = true; r.queue == nil {
		r.queue = pool.Bytes(n + n/32 + 32)[:0]
	}
}

// Write takes a record. crypto/tls also writes some by itself, when it reads or closes: nobody else would send those.
func (r *records) Write(record []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue)+len(record) > maxRecordBytes {
		return 0, errRecords
	}
	if r.queue = append(r.queue, record...); r.isHeld {
		return len(record), nil
	}
	n, err := r.try(r.queue[r.sent:])
	r.advanceLocked(n)
	return len(record), err
}

// send sends the queue, or as much as the function to takes.
func (r *records) send(to func([]byte) (int, error)) (isEmpty bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isHeld = true
	for isFull := false; r.queue != nil && !isFull && err == nil; {
		rest := r.queue[r.sent:]
		var n int
		unlocked(&r.mu, func() { n, err = to(rest) })
		isFull = n < len(rest)
		r.advanceLocked(n)
	}
	r.isHeld = false
	return r.queue == nil && err == nil, err
}

func (r *records) advanceLocked(n int) {
	if r.sent += n; r.sent == len(r.queue) {
		pool.Give(r.queue)
		r.queue, r.sent = nil, 0
	}
}

// unlocked runs f without mu. It locks mu again even if f panics, or the caller's deferred Unlock would end the process.
func unlocked(mu *sync.Mutex, f func()) {
	mu.Unlock()
	defer mu.Lock()
	f()
}
