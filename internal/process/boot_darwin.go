package process

import "golang.org/x/sys/unix"

// Now returns the present moment.
func Now() Instant {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &now) // Unlike Go's clock, it runs during sleep.
	return Instant(now.Nano())
}

// BootID returns a text that changes with each boot of the machine, or "" if that is unknown.
func BootID() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid")
	return id
}
