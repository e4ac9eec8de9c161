//go:build unix

package link

import (
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/tandem-actors/tandem/internal/quiet"
)

// writeNow returns a function that writes as much to c as fits without waiting. It is for one
// goroutine at a time. It ignores errors: an ordinary write of the rest meets them again.
func writeNow(c *net.TCPConn) func([]byte) int {
	raw, err := c.SyscallConn()
	var data []byte
	var n int
	write := func(fd uintptr) bool { // Made once, so that a write allocates nothing.
		n, _ = quiet.Write(fd, data)
		return true // Do not wait for the socket to become writable.
	}
	return func(b []byte) int {
		if data, n = b, 0; err == nil {
			_ = raw.Write(write)
		}
		data = nil
		return max(n, 0)
	}
}

// readQuietly returns a function that does what c.Read does, with [quiet.Read]. It is for one goroutine
// at a time.
func readQuietly(c *net.TCPConn) func([]byte) (int, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return c.Read
	}
	// All calls share read and its variables, so that a call allocates nothing.
	var data []byte
	var n int
	var failure error
	read := func(fd uintptr) bool {
		n, failure = quiet.Read(fd, data)
		return !errors.Is(failure, syscall.EAGAIN) // False makes raw.Read wait for data and try again.
	}
	return func(b []byte) (int, error) {
		data = b
		err := raw.Read(read)
		data = nil
		switch {
		case err != nil:
			return 0, err
		case errors.Is(failure, syscall.EINTR): // A signal interrupted the call. c.Read retries by itself.
			return c.Read(b)
		case n == 0 && len(b) > 0:
			return 0, io.EOF
		}
		return max(n, 0), failure
	}
}

// isRefused reports whether err means that the host is up but no process listens on the port.
func isRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
