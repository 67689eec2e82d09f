// Package keyed serves objects by key.
//
// A [Service] is the part of one node. Keys fall into slots, and package slots decides which node has which of them. The objects of a slot are in
// memory while they are called. Callers reach them by a session with the slot, and leave before the slot moves to another node: see handover.go.
//
// Everything that an object keeps on disk is written by its record. Two alarms in each slot make the reminders of its objects come.
package keyed
