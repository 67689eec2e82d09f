// Package pool reuses buffers and goroutines.
//
// [Bytes] and [Give] keep the memory of large messages for the next ones. New memory costs more than a copy: Go zeroes
// it, and collects garbage more often. The pool keeps about as much as was in use at the same time, and no slice of more
// than 4 MiB. Memory that stays unused for two garbage collections is freed, so a program that is idle for four minutes
// has none left.
//
// [Runners], [GoWarm] and [Queue] keep goroutines for functions that may block, such as the methods of objects.
// On two cores, no benchmark gains from a crew for each processor: that keeps larger machines from taking one global lock for each call.
package pool
