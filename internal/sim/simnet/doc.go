// Package simnet is a network in memory for a synctest bubble: TCP, Unix sockets and gossip packets between named hosts,
// with partitions, delay, loss and resets.
//
// TCP behaves like Linux with the options that package transport sets: it retransmits, probes idle connections, and
// gives up after a silence. Its buffers are unbounded.
package simnet
