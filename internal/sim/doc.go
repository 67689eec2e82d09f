// Package sim runs a test in a synctest bubble with a simulated network, and reports why it has failed or hangs. Package
// nodetest builds nodes on it. Tests of the layers below nodes can use it directly:
//
//	sim.Run(t, 1, func(t *testing.T, w *sim.World) {
//		_, _, log := w.Boot("a")
//		node, err := cluster.Start(t.Context(), cluster.Config{Logger: log, ...})
//		w.Network.Partition("a")
//	})
//
// Tests of bare vats connect them with [World.ListenPlain], and inject random faults with a [Schedule].
//
// Three rules keep the runtime's code working in a simulation:
//
//   - Open sockets through machine.SocketsOf or machine.Dial. The simulated machine travels in the logger, so don't replace its handler.
//   - Wrap callbacks that a crash would skip in machine.Hook.
//   - Don't hold a sync.Mutex or sync.Once while waiting, because a second goroutine would stop the clock. Use a channel or package syncutil.
package sim
