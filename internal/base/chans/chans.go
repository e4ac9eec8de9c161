// Package chans sends on channels without blocking.
package chans

// TrySend sends v on c if c has room or a waiting receiver, and drops v otherwise.
func TrySend[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}

// Signal wakes the receiver of c. With a buffer of one, signals that arrive while the receiver is busy merge into a
// single wakeup, and none is missed.
func Signal(c chan<- struct{}) { TrySend(c, struct{}{}) }
