// Package machine lets package nodetest replace a program's sockets, and crash the program.
//
// A program's [Machine] travels in its logger, which every layer already receives, so no Config needs a field for it.
// Outside of tests there is no Machine, and the functions of this package use the operating system.
package machine
