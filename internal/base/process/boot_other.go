//go:build !linux && !darwin

package process

import "time"

var clockStart = time.Now()

// Now returns the present moment.
func Now() Instant { return Instant(1).Add(time.Since(clockStart)) }

// BootID returns "", because it is unknown on these systems.
func BootID() string { return "" }
