// Package keyed serves objects by key.
//
// A [Service] is the part of one node. Keys fall into slots, and each slot has an owner: the node that may host its
// objects and write their entries. Package placement chooses that node.
//
// The objects of a slot are in memory while they are called. Callers reach them through a session with the slot, and
// leave before the slot moves to another node (handover.go). Everything that an object stores is written by its record.
// Two alarms in each slot deliver the reminders of its objects.
//
// Each kind has a feed.Feed in each slot. Events join the writes of their objects, and events.go serves the followers.
//
// Each slot also has an outbox and an inbox of package messages, whose entries join the writes of its objects (messages.go),
// and a table of the grants in use, which learns of the writes that revoke some (grants.go).
package keyed
