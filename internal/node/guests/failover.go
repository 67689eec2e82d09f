package guests

import "time"

// A Failover chooses a client's next node. It takes the nodes in turn, but prefers one to which the client has a connection. When
// a durable object moves, forwarded calls connect its guests to the next host. Any other node would cost each a second handshake.
type Failover struct {
	turn        int       // the latest node that was taken in turn
	preferredAt time.Time // when the current node was taken out of turn; otherwise zero
}

// steadyNode is how long a node that was taken out of turn has to last before another one may be. Stopping nodes keep their
// connections, so a client could otherwise alternate between two of them.
const steadyNode = 5 * time.Second

// Next returns the index of the node to try after the connection to node lost has failed. n is the number of nodes.
func (f *Failover) Next(lost, n int, isConnected func(int) bool) int {
	if f.preferredAt.IsZero() {
		f.turn = lost
	}
	if f.preferredAt.IsZero() || time.Since(f.preferredAt) >= steadyNode {
		for i := (lost + 1) % n; i != lost; i = (i + 1) % n {
			if isConnected(i) {
				f.preferredAt = time.Now()
				return i
			}
		}
	}
	f.preferredAt = time.Time{}
	f.turn = (f.turn + 1) % n
	if f.turn == lost {
		f.turn = (lost + 1) % n
	}
	return f.turn
}
