// Package workloads has standard actor programs, written for Vatwork and for protoactor-go: Skynet, and Big,
// Philosophers, Banking, Bounded buffer, Fibonacci and Fork-join from the Savina suite, plus broadcasts, calls with
// references, and a coordinator whose workers reply. Every run checks its result.
//
// The programs are written as a user would write them: they pass references, and mostly leave them to the garbage
// collector. They don't stop their actors, so a process can run only one workload, once.
package workloads
