// Package activation keeps objects in memory while they are called. An [Object] is an actor that can be dormant. It opens a server from its recipe when it gets a
// call, and shuts the server down when nobody has called it for a while. The life of one server is an [Activation]: only its methods may write.
//
// All objects of a node that can move to another one together share a lease.Lease. When it ends, so do their methods.
package activation
