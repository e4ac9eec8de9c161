//go:build unix

package worker

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// dialLoopback connects to 127.0.0.1:PORT. Package net would link every worker with the C
// library, which small images lack.
func dialLoopback(addr string) (io.ReadWriteCloser, error) {
	port, err := strconv.Atoi(strings.TrimPrefix(addr, "127.0.0.1:"))
	if err != nil {
		return nil, err
	}
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	err = syscall.Connect(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
	if err == nil || errors.Is(err, syscall.EINTR) { // After a signal, it goes on by itself.
		err = syscall.SetNonblock(fd, true) // So Close ends a read.
	}
	if err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), addr), nil
}
