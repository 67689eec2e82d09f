package stack

var never bool // The compiler can't know that it stays false.

// Grow makes the stack at least 8 KiB. Call it while the stack has few frames.
//
//go:noinline
func Grow() {
	if never {
		var frame [4 << 10]byte
		use(frame[:])
	}
}

//go:noinline
func use([]byte) {}

// A Deep is the server of a plain object whose vat should call Grow before its methods.
type Deep interface{ NeedsDeepStack() }
