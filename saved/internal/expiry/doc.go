// Package expiry keeps a wrong wall clock from deleting stored data.
//
// The wall clock is trusted as long as it agrees with the monotonic one. After a jump, expiry goes on by the monotonic
// clock, until the new setting has lasted for [Settle]. A start counts as a jump, because a process can't tell a downtime from
// a clock that is ahead. A [Sweeper] carries that wait across restarts, and to a shard's next owner.
package expiry
