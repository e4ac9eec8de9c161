//go:build !linux || !(amd64 || arm64)

package worker

// A trap would show that a signal has arrived. This system has none.
type trap struct{ name string }

func setTraps() []trap { return nil }

func (trap) hasSprung() bool { return false }
