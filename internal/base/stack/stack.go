// Package stack prepares the stacks of short-lived goroutines that need much of it.
package stack

// Grow extends the stack of a new goroutine to 64 KiB. The runtime would otherwise double it several times, deep within
// its work, and adjust every frame each time.
func Grow() { reserve(false) }

// reserve has a large frame. It need not touch that memory to get it.
//
//go:noinline
func reserve(touch bool) {
	if touch {
		var frame [32 << 10]byte
		keep(frame[:])
	}
}

// keep prevents the compiler from removing its argument.
//
//go:noinline
func keep([]byte) {}
