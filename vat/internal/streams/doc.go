// Package streams keeps the sender's half of one rule: after an item has failed, or gone to another instance, whatever follows on
// that reference fails, until WaitStreaming has returned the error.
//
// The first vat that knows a call to be a stream item records it in a [Stream]. That is the sender's own vat or, for a page or a
// two-party peer, the node that it is connected to. A later call gets a [Link] to the items before it, on its own reference and on
// those in its parameters. No call is held back here. Three places use the link:
//
//   - Package session withholds the call's results until the items have ended, and replaces them if one has failed.
//   - A relay refuses the call if the items have gone to another object.
//   - The host gets the link's ID. It keeps the call behind items that still run, and refuses it if one has failed or
//     was run by an earlier instance: see stream_hold.go in package engine. So in most cases, the call doesn't run at all.
//
// The package has no goroutines and no clock. Its functions may be called at any time, also in a turn.
package streams
