// Package keyed serves objects by key.
//
// A [Service] is the part of one node. Keys fall into slots, and each slot has an owner: the node that may host its
// objects and write their entries. The database says which node that is. Each node renews its membership there several
// times a second (manager.go); if it stops, other nodes take its slots. share.go has the rule by which all nodes compute
// the same assignment.
//
// The objects of a slot are in memory while they are called. Callers reach them through a session with the slot, and
// leave before the slot moves to another node (handover.go). Everything that an object stores is written by its record.
// Two alarms in each slot deliver the reminders of its objects.
//
// Each kind has a feed of events in each slot (feed.go). The owner is its only writer, so it numbers the events without
// gaps, in the writes that add them. Followers get only what is on disk, so a number stands for two events only after the database
// has gone back. Followers notice that by the events' stamps: see storeapi.StampOf.
//
// Each slot also has an outbox and an inbox of package messages, whose entries join the writes of its objects (messages.go),
// and a table of the grants in use, which learns of the writes that revoke some (grants.go).
package keyed
