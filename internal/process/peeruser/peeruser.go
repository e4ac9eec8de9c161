// Package peeruser asks the kernel which user of this machine is at the other end of a TCP connection. Only Linux tells.
package peeruser

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"
)

// probeTimeout is how long a connection to this process may take.
const probeTimeout = 5 * time.Second

// errUnknown means that no process holds the other end. It may have been closed, or be on another machine.
var errUnknown = errors.New("no process of this machine holds the other end of the connection")

// Check returns an error unless the other end of a TCP connection belongs to the user of this process, or to root. local
// and remote are the addresses of the connection, as this end sees them. Call it early, because an end that its process has
// closed belongs to nobody.
func Check(local, remote net.Addr) error {
	uid, err := owner(local, remote)
	if err != nil {
		return err
	}
	if own := uint32(os.Geteuid()); uid != own && uid != 0 {
		return fmt.Errorf("the connection comes from user %d, and this process belongs to user %d", uid, own)
	}
	return nil
}

// IsSupported reports whether [Check] can admit anybody on this system. It tries that with a connection to itself, because
// some imitations of Linux keep no table of sockets. If it cannot try, it reports true.
func IsSupported() bool {
	if !hasLookup {
		return false
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return true
	}
	defer l.Close() //nolint:errcheck // Nothing was accepted.
	c, err := net.DialTimeout("tcp", l.Addr().String(), probeTimeout)
	if err != nil {
		return true
	}
	defer c.Close() //nolint:errcheck // Nothing was written.
	_, err = owner(c.RemoteAddr(), c.LocalAddr())
	return !errors.Is(err, errUnknown)
}

// owner returns the user who holds the socket at remote that is connected to local.
func owner(local, remote net.Addr) (uid uint32, err error) {
	to, from := addrPort(local), addrPort(remote)
	if !to.IsValid() || !from.IsValid() {
		return 0, errUnknown
	}
	return lookup(from, to)
}

// addrPort returns addr in the form in which addresses are compared. The result is not valid unless addr is one of TCP.
func addrPort(addr net.Addr) netip.AddrPort {
	tcp, _ := addr.(*net.TCPAddr)
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}
