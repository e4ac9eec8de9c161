package transport

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// dialer returns the dialer for connections to brokers. The system closes a connection if the other
// side has acknowledged nothing for sendTimeout. Under heartbeats, that notices a dead connection a
// second earlier than the pings of NATS.
func dialer() *net.Dialer {
	return &net.Dialer{Timeout: connectTimeout, Control: func(_, _ string, c syscall.RawConn) error {
		return setSendTimeout(c, sendTimeout)
	}}
}

// setSendTimeout has the kernel end the connection if sent data stays unacknowledged for d.
func setSendTimeout(c syscall.RawConn, d time.Duration) error {
	// If the option cannot be set, the pings still notice a dead connection.
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
	})
}
