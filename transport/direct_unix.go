//go:build unix

package transport

import (
	"errors"
	"net"
	"syscall"
)

// writeNow returns a function that writes as much to c as fits without waiting. It is for one
// goroutine at a time. It ignores errors: an ordinary write of the rest meets them again.
func writeNow(c *net.TCPConn) func([]byte) int {
	raw, err := c.SyscallConn()
	var data []byte
	var n int
	write := func(fd uintptr) bool { // Made once, so that a write allocates nothing.
		n, _ = syscall.Write(int(fd), data)
		return true // Do not wait for the socket to become writable.
	}
	return func(b []byte) int {
		data, n = b, 0
		if err == nil {
			_ = raw.Write(write)
		}
		data = nil
		return max(n, 0)
	}
}

// isRefused reports whether err means that the host is up but no process listens on the port.
func isRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
