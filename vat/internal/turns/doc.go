// Package turns runs the events of a vat one at a time, on the goroutines that bring them.
//
//	loop := turns.New(vat.turn, vat.collect)
//	loop.Do(event) // the event has been handled when Do returns, or another goroutine will handle it
//
// A [Loop] has the events of one vat. A [Reader] is a goroutine that reads a connection, adds what has arrived as an event, and then runs the
// short [Job] that the event may leave, such as a method. Package engine has the loop, package peers the readers, and package calls the jobs.
//
// # Adding an event
//
//	method       the event is handled
//	Loop.Do      at once, by the caller if the loop is idle. Run also waits for that, and Add with RunAdded does it in two steps
//	Loop.Post    at once, by another goroutine
//	Loop.Join    with the next calls of the callers that were just woken
//	Loop.Finish  with the results of the other jobs of a reader
//	Loop.Defer   with the next event, or after a millisecond
//	Loop.Park    with the next event
//
// # Order
//
// All these methods add to the same queue before they return, so an event that is added afterwards cannot overtake an earlier one.
//
// # Errors
//
// The vat recovers from panics in its turns. If the event is a Failer, its method Fail is called in
// another turn.
//
// # Goroutines
//
// A goroutine that adds an event to an idle loop handles it, and also the events that others add
// meanwhile, up to a bound. Then a goroutine of the loop takes over. Turns must not block. They
// leave blocking work to tasks, such as running methods and writing to sockets. The goroutine that has
// handled the events does the tasks afterwards, while other goroutines may handle new events.
package turns
