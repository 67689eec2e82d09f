// Package stack grows a new goroutine's stack in one step. Go doubles a stack when it is full, and adjusts every frame each time.
// That takes a tenth of the CPU time of a fan-out, which starts thousands of goroutines at once: see `bench idle`.
//
// Use it only for work that needs that much stack anyway, because a goroutine keeps the memory while it waits.
package stack
