package address

import (
	"io"
	"net"
	"runtime"
	"syscall"
)

// CheckFree returns an error unless this process can listen on addr in each of networks, which are "tcp" or "udp".
func CheckFree(addr string, networks ...string) error {
	// A child has copies of all sockets between its fork and its exec, and would keep the port from the caller. On some
	// other systems, package net takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	for _, network := range networks {
		socket, err := listen(network, addr)
		if err != nil {
			return err
		}
		_ = socket.Close() // It has carried nothing.
	}
	return nil
}

func listen(network, addr string) (io.Closer, error) {
	if network == "udp" {
		return net.ListenPacket(network, addr)
	}
	return net.Listen(network, addr)
}
