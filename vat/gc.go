package vat

import "github.com/vatwork/vatwork/vat/internal/collector"

// SetForcedGC sets whether this process's vats may trigger garbage collections. By default they do, so that references
// that the program has dropped don't keep objects alive in other vats:
//   - 5 seconds after new references to other vats' objects, or promises, were made. These collections take at most 1% of one CPU.
//   - at once when more than 16,384 of these are held, and twice as many as after the last collection. For durable objects,
//     it normally takes references to 16,384 different objects of one node, with no collection in between.
//   - at once when one peer's references have used half of the room that was left below Limits.Imports. If they keep
//     coming faster than the collection runs, the peer's connection isn't read until it has ended.
//
// References to local objects trigger none, with one exception. So that the end of an actor, or of an object with a Shutdown
// method, isn't delayed by minutes, the first kind follows when its original reference is first passed on, and when that
// is released while copies exist.
//
// Turn them off if your program controls garbage collection itself. Then release every reference, including those in
// parameters. A dropped one lives until Go's next collection, and calls fail if too many of them reach Limits.Exports.
func SetForcedGC(enabled bool) { collector.SetForcedGC(enabled) }
