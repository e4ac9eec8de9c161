//go:build !linux && !darwin

package process

import "time"

var clockStart = time.Now()

// Now returns the time since this process began. It counts from 1, because the zero Instant stands for none.
func Now() Instant { return Instant(1).Add(time.Since(clockStart)) }

// BootID returns "", which means unknown. On Linux and macOS, it returns a text that changes with each boot.
func BootID() string { return "" }
