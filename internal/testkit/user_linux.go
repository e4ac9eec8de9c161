package testkit

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// OtherUser is the id of a user who does not run the tests.
const OtherUser = 65534

// DialAs connects to addr with a socket that belongs to the user uid, until the test ends. For another user than its own, it
// skips the test unless that runs as root. Reads and writes fail after [Timeout].
func DialAs(t testing.TB, uid int, addr string) net.Conn {
	t.Helper()
	if own := os.Geteuid(); own != 0 && (uid != own || uid == OtherUser) {
		t.Skip("only root can connect as another user")
	}
	d := net.Dialer{Timeout: Timeout, Control: func(_, _ string, c syscall.RawConn) error {
		var failure error
		err := c.Control(func(fd uintptr) { failure = syscall.Fchown(int(fd), uid, -1) })
		return errors.Join(err, failure)
	}}
	c, err := d.Dial("tcp", addr)
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) {
		t.Skipf("cannot connect as user %d: %v", uid, err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(Timeout)) // It fails only if c is closed.
	return c
}
