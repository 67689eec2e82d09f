// Package nodetest starts nodes for tests:
//
//	func TestStore(t *testing.T) {
//		nodes := nodetest.New(t)
//		host, client := nodes.Start("host"), nodes.Start("client")
//		...
//	}
//
// The nodes form an isolated cluster. By contrast, [vatwork.Start] joins all of the user's nodes on this machine by
// default, including those of other tests and running programs.
package nodetest
