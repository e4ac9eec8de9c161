package process

import "golang.org/x/sys/unix"

// Now reads the clock that counts from boot, also during suspend.
func Now() Instant {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // Every supported kernel has this clock.
	return Instant(now.Nano())
}

// BootID returns a text that changes with each boot of the machine, or "" if that is unknown.
func BootID() string { return field("/proc/sys/kernel/random/boot_id", "") }
