// Package feed keeps the events of objects by key, at the node that has their slot.
//
// Each kind has a [Feed] in each slot. The node is its only writer, so it numbers the events without gaps, in the writes that add them. A write depends
// on the one before it: see package commit. Followers get only what is known to be on disk, so no number is ever shown for two events.
package feed
