// Package nodetest runs clusters in tests.
//
// [Simulate] runs real nodes in virtual time, on a simulated network and database, and injects faults:
//
//	func TestOrders(t *testing.T) {
//		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
//			for _, name := range []string{"a", "b", "c"} {
//				sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
//					_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: sim.Database(node)}, orders)
//					return err
//				})
//			}
//			go placeOrders(t.Context(), sim.Start("frontend"))
//			sim.Chaos(time.Minute)
//			// Check that no acknowledged order is lost.
//		})
//	}
//
// [New] runs nodes in real time on loopback, for tests that need other processes or real sockets:
//
//	nodes := nodetest.New(t)
//	host, client := nodes.Start("host"), nodes.Start("client")
//
// Either way, the nodes form an isolated cluster. By contrast, [vatwork.Start] joins all of the user's nodes on this
// machine by default, including those of other tests and running programs.
package nodetest
