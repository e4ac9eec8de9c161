//go:build !unix

package worker

import (
	"io"
	"net"
)

// dialLoopback connects to 127.0.0.1:PORT.
func dialLoopback(addr string) (io.ReadWriteCloser, error) { return net.Dial("tcp", addr) }
