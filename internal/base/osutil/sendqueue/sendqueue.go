package sendqueue

import (
	"io"
	"net"
	"reflect"
	"sync"
	"syscall"
	"time"
)

// A State is what the kernel knows about a socket's outgoing bytes.
type State struct {
	IsKnown bool          // Only Linux can tell, and only for an open socket. Otherwise the other fields are zero.
	Unsent  int           // bytes that haven't reached the peer's kernel
	Silence time.Duration // since the peer's TCP last answered, or zero if it owes no answer
}

// Watch returns a function that samples conn, which is a socket or wraps one, as TLS connections do. It is for a connection that is
// about to close: from the first sample on, TCP probes the peer each second.
func Watch(conn any) (sample func() State) {
	var once sync.Once
	raw := socketOf(conn)
	return func() (state State) {
		if raw != nil {
			_ = raw.Control(func(fd uintptr) { // It fails if the connection is closed.
				once.Do(func() { probeOften(int(fd)) })
				state = ask(int(fd))
			})
		}
		return state
	}
}

// maxWrappers bounds the search for a socket, in case a connection wraps itself.
const maxWrappers = 8

// socketOf returns the socket below conn, or nil.
func socketOf(conn any) syscall.RawConn {
	for range maxWrappers {
		if sock, ok := conn.(syscall.Conn); ok {
			if raw, err := sock.SyscallConn(); err == nil {
				return raw
			}
			return nil
		}
		conn = unwrap(conn)
	}
	return nil
}

// unwrap returns the connection below conn, or nil. Listeners that count or limit their connections wrap each in a struct, which hides
// the socket's methods. Its field may be private.
func unwrap(conn any) any {
	if above, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return above.NetConn()
	}
	v := reflect.Indirect(reflect.ValueOf(conn))
	if v.Kind() != reflect.Struct {
		return nil
	}
	if !v.CanAddr() {
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	for _, field := range v.Fields() {
		if field.Type().Implements(reflect.TypeFor[io.ReadWriteCloser]()) && !field.IsZero() {
			return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface()
		}
	}
	return nil
}
