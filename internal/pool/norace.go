//go:build !race

package spare

// racing is true if the program was built with the race detector.
const racing = false
