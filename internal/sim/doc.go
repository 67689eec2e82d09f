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
package sim
