// Command instructions prints the machine instructions and allocations of Vatwork's basic operations. It needs valgrind.
//
//	go build ./bench/instructions && ./instructions [-only REGEXP]
//
// Unlike times, these counts can show a change of a few percent on a shared machine. Each row runs twice under Cachegrind,
// on one thread, and the short run is subtracted from the long one. The garbage collector is off, because one collection
// more or less would shift a row; the allocated bytes stand for its cost. All vats are in one process, so a remote row
// includes every side, but not the kernel.
//
// Valgrind slows a program down, so timers fire more often per operation. In the remote rows that adds scheduler work, and
// the instructions outside Go's runtime are the steadier figure. Cache misses and lock contention don't show at all, so
// confirm a gain in real time.
package main
