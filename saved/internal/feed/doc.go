// Package feed stores the events of durable objects. Each kind has one [Feed] in each slot.
//
// The slot's owner is the feed's only writer, so it numbers the events without gaps, in the writes that add them. Followers
// get only what is on disk, so a number stands for two events only after the database was restored or has lost writes.
// Followers detect that by the events' stamps: see storeapi.StampOf.
package feed
