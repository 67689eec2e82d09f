//go:build !race

package sim

// serialize is only needed with the race detector.
func serialize() (end func()) { return func() {} }
