// Package structid records in a stored message which struct of a schema it has: a state, a collection's value or an event.
//
// The ID is in an additional last segment of two words, a marker and the ID. No pointer leads there, so the message stays valid
// for any reader of Cap'n Proto, including versions that don't know the segment. Those drop it when they write the struct again.
// The marker is an invalid pointer, so no segment that an encoder has written begins with it.
package structid
