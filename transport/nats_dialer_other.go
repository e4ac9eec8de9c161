//go:build !linux

package transport

import (
	"net"
	"syscall"
	"time"
)

// dialer returns the dialer for connections to brokers. The pings of NATS notice a dead connection.
func dialer() *net.Dialer { return &net.Dialer{Timeout: connectTimeout} }

// setSendTimeout does nothing here. On Linux, it has the kernel end a connection whose sent data stays unacknowledged.
func setSendTimeout(syscall.RawConn, time.Duration) error { return nil }
