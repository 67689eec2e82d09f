//go:build race

package sim

import (
	"runtime"
	"sync"
)

var serial struct {
	sync.Mutex
	runs, processors int
}

// serialize limits the program to one processor until end is called. On several, the race detector of Go 1.26 crashes
// when two timers of a bubble are due at once.
func serialize() (end func()) {
	serial.Lock()
	defer serial.Unlock()
	if serial.runs++; serial.runs == 1 {
		serial.processors = runtime.GOMAXPROCS(1)
	}
	return func() {
		serial.Lock()
		defer serial.Unlock()
		if serial.runs--; serial.runs == 0 {
			runtime.GOMAXPROCS(serial.processors)
		}
	}
}
