// Package mailbox is the mailbox of plain objects, actors, pools and durable objects. A [Mailbox] decides the order of
// entries, their limits, who waits for room, and what a graceful stop waits for. It runs nothing itself: whoever adds an
// entry to an idle mailbox starts a goroutine that calls [Mailbox.Next] until the mailbox is empty.
//
// A [Credit] is the part that makes senders wait. Those of another vat use a Credit with the same limit. [Patience] is how they
// wait, and has the stall rule.
package mailbox
