// Package bench is the command vatnode bench handoff. It chooses what to measure, and draws the conclusions. The recipient's
// node does the measuring, in package benchmark.
//
// [Run] turns [Options] into a [Result]. Each mode has a file: plain.go, sweep.go, savings.go and rate.go. The plain
// mode's chains are in chain.go.
package bench
