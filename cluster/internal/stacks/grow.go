package stacks

// Grow extends the stack of a new goroutine to 8 KiB. The runtime would otherwise double it twice, deep within its
// work, and adjust every frame each time. It is for short-lived goroutines of which there are very many.
//
//go:noinline
func Grow() {
	var frame [4 << 10]byte
	keep(frame[:])
}

// keep prevents the compiler from removing its argument.
//
//go:noinline
func keep([]byte) {}
