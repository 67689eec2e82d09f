// Package crowd checks that a crowd of subscribers survives a deployment.
//
// TestDeployment runs three nodes, PostgreSQL, a process with 1,000 guests and a Node.js process with 1,000 tabs, all on
// loopback. Each guest and tab has its own link and connection, subscribes to a room, and calls it. The test restarts
// and kills nodes, and revokes links. TestSoak repeats that while one node keeps running, and looks for leaks:
//
//	LONG_TESTS=1 go test ./tests/crowd -v -timeout 0 -run Deployment
//	LONG_TESTS=1 go test ./tests/crowd -v -timeout 0 -run Soak -for 1h
//
// They assert on counts, and report times. TestWaysBack tries each way to reconnect in a simulation, with 10,000 viewers
// in its long variant. ../README.md has the flags.
package crowd

//go:generate go run ../../cmd/vatgen crowd.capnp
