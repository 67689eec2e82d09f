package sendqueue

import (
	"net"
	"reflect"
	"syscall"
	"time"
)

// maxWrappers bounds the search for a socket, in case a connection wraps itself.
const maxWrappers = 8

// Of returns how many of the bytes written to conn haven't reached its peer, and for how long the peer has taken none. conn is a socket
// or wraps one, as TLS connections do. Only Linux can tell, and only TCP knows the time. Whatever is unknown is zero.
func Of(conn any) (bytes int, stalled time.Duration) {
	for range maxWrappers {
		if sock, ok := conn.(syscall.Conn); ok {
			if raw, err := sock.SyscallConn(); err == nil {
				_ = raw.Control(func(fd uintptr) { bytes, stalled = ask(int(fd)) }) // It fails if the connection is closed.
			}
			break
		}
		conn = unwrap(conn)
	}
	return bytes, stalled
}

// unwrap returns the connection below conn, or nil. Listeners that count or limit their connections usually embed a net.Conn in each,
// which hides the socket's methods.
func unwrap(conn any) any {
	if above, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return above.NetConn()
	}
	v := reflect.Indirect(reflect.ValueOf(conn))
	if v.Kind() != reflect.Struct {
		return nil
	}
	if field, ok := v.Type().FieldByName("Conn"); ok {
		if below, err := v.FieldByIndexErr(field.Index); err == nil && below.CanInterface() {
			return below.Interface()
		}
	}
	return nil
}
