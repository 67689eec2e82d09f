//go:build race

package pool

// racing is true if the program was built with the race detector.
const racing = true
