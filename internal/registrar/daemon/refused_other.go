//go:build !linux

package daemon

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// refuses reports whether the host at addr says that no process listens there.
func refuses(ctx context.Context, addr string) bool {
	const onWindows = syscall.Errno(10061) // WSAECONNREFUSED
	c, err := (&net.Dialer{Timeout: witnessTimeout}).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = c.Close() // Nothing was sent.
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, onWindows)
}
