// Package campaign uses all features together on three to six simulated nodes, under random faults, and checks the
// guarantees of docs/guarantees.md. For more seeds:
//
//	go test ./tests/campaign -nodetest.seed=1000 -nodetest.runs=200
//
// TestSimOnPostgres does the same with a real PostgreSQL server, and -run selects one of the two.
package campaign
