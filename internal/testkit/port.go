package testkit

import (
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// The range of FreePort. As many ports after it serve as claims.
// All stay below 20,000, where embedded servers choose theirs. A claim there could take the port
// of a server that restarts. Browsers refuse to connect to some ports, of which 10,080 is the highest.
const firstPort, ports = 10_100, 4_900

// tried holds the ports that FreePort has already considered.
var tried sync.Map

// FreePort returns a loopback port that is free for TCP and UDP, and that it has not returned recently. The port is
// below the ephemeral range. Otherwise another test could get it from the system before the caller binds it, or while
// the caller's server restarts. Until the test ends, it also listens on a second port, which keeps the FreePort of
// other processes from returning the first.
func FreePort(t *testing.T) int {
	t.Helper()
	for try := range 200 {
		if try == 100 { // Most ports have been used, so allow them again.
			tried.Clear()
		}
		port := firstPort + rand.IntN(ports)
		if _, again := tried.LoadOrStore(port, true); again {
			continue
		}
		claim, err := net.Listen("tcp", address(port+ports))
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = claim.Close() })
		if isFree(address(port)) {
			return port
		}
	}
	t.Fatal("no port is free")
	return 0
}

// FreeAddr returns the host:port of a [FreePort].
func FreeAddr(t *testing.T) string {
	t.Helper()
	return address(FreePort(t))
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func isFree(addr string) bool {
	if runtime.GOOS == "linux" { // A child that is forked now would keep the port; see address.CheckFree.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	_ = l.Close()
	c, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}
