package daemon

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// refuses reports whether the host at addr says that no process listens there. The host answers with a TCP reset. A
// firewall that rejects connections answers with an ICMP message, which gives the same error, but is also left in the
// socket's queue of errors.
func refuses(ctx context.Context, addr string) bool {
	socket := -1 // A copy, because Dial closes the socket before it returns.
	dialer := net.Dialer{Timeout: witnessTimeout, Control: func(network, _ string, c syscall.RawConn) (err error) {
		level, option := syscall.IPPROTO_IP, syscall.IP_RECVERR
		if network == "tcp6" {
			level, option = syscall.IPPROTO_IPV6, syscall.IPV6_RECVERR
		}
		failure := c.Control(func(fd uintptr) {
			if err = syscall.SetsockoptInt(int(fd), level, option, 1); err == nil && socket < 0 {
				socket, err = syscall.Dup(int(fd))
			}
		})
		return errors.Join(failure, err)
	}}
	c, err := dialer.DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = c.Close() // Nothing was sent.
	}
	if socket < 0 {
		return false
	}
	defer func() { _ = syscall.Close(socket) }() // Nothing was sent.
	_, _, _, _, queued := syscall.Recvmsg(socket, make([]byte, 1), nil, syscall.MSG_ERRQUEUE|syscall.MSG_DONTWAIT)
	return errors.Is(err, syscall.ECONNREFUSED) && queued != nil
}
