// Package trace merges the messages captured from several vats (with vat.Config.Tap) into one exchange, and writes it
// as JSON lines, text or a Mermaid sequence diagram.
//
// A [Decoder] reads one rpc.capnp message into a [Line]. An [Event] is a Line that one vat sent or received. [Pair]
// matches the events from all vats into messages, and [Linearize] sorts the messages.
//
// # Order
//
// Pair relies on sessions preserving order: the k-th message sent to a peer is the k-th that it receives. [Linearize]
// produces a causal order, in which a message follows the earlier messages on its link and everything that its sender
// had received. Concurrent messages are sorted by row, so the output is deterministic.
//
// # Markers
//
// To keep calls in order, a vat sometimes sends a marker behind them: a call that no object implements. A Line has it as it is on the
// wire. [WriteText] and [WriteMermaid] print the call as "(marker)", and its normal answer as "marker arrived".
//
// # Ownership
//
// A Line shares no memory with the message that it was read from. The functions neither modify nor retain their
// arguments.
//
// # Errors
//
// An unreadable message yields an error, along with a Line that has its kind and ID. A [*MismatchError] reports
// contradictory events: a message was received but not sent, an earlier message on its link is missing, or an effect
// precedes its cause.
package trace
