package cluster

import (
	"math/rand/v2"
	"net"
)

// How many members IsAlone asks at once.
const (
	maxPinged    = 64
	maxConnected = 8
)

// IsAlone reports whether this node is cut off from all other members. It pings some of them and waits up to twice
// Timing.ProbeTimeout. Members takes much longer to reflect this, because gossip detects failures one by one.
func (n *Node) IsAlone() bool {
	others := n.others()
	if len(others) == 0 {
		return true
	}
	rand.Shuffle(len(others), func(i, k int) { others[i], others[k] = others[k], others[i] })
	// A firewall may drop all pings. Gossip then probes members over TCP.
	return !n.isAnswered(others[:1], nil) && !n.isAnswered(others[:min(maxPinged, len(others))], others[:min(maxConnected, len(others))])
}

// isAnswered pings some gossip addresses, and connects to others. It reports whether one of them answers.
func (n *Node) isAnswered(pinged, connected []string) bool {
	answers := make(chan bool, len(pinged)+len(connected))
	for _, address := range pinged {
		go func() { answers <- n.answersPing(address) }()
	}
	for _, address := range connected {
		go func() { answers <- n.socket.connects(address, n.cfg.label(), n.cfg.Timing.ProbeTimeout) }()
	}
	for range cap(answers) {
		if <-answers {
			return true
		}
	}
	return false
}

func (n *Node) answersPing(address string) bool {
	to, err := net.ResolveUDPAddr("udp", address)
	if err == nil {
		_, err = n.list.Ping("", to)
	}
	return err == nil
}
