package httpworker

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// EnvPort is the environment variable that tells a server its port.
const EnvPort = "PORT"

// ErrPortTaken means that another program got to the port before the server did.
var ErrPortTaken = errors.New("its port is used by a process that the pool has not started; if that is intended, as with docker run, set http.any_listener")

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// reserved has the ports of all open Servers as its keys. A server may load for minutes before it listens, and
// the kernel takes its port for free until then.
var reserved sync.Map

// reservePort returns a free loopback address, and reserves its port within this process. The kernel chooses the port
// (0), and may offer one again whose server does not listen yet, so reservePort retries.
func reservePort() (netip.AddrPort, error) {
	for range 100 {
		port, err := probe(0)
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("find a free port: %w", err)
		}
		if _, isTaken := reserved.LoadOrStore(port, true); !isTaken {
			return netip.AddrPortFrom(loopback, port), nil
		}
	}
	return netip.AddrPort{}, errors.New("find a free port: other workers have them all")
}

// probe checks that a loopback port is free, and returns it. For port 0, the kernel chooses one.
func probe(port uint16) (uint16, error) {
	l, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(netip.AddrPortFrom(loopback, port)))
	if err != nil {
		return 0, err
	}
	return netip.MustParseAddrPort(l.Addr().String()).Port(), l.Close()
}

var placeholder = lazy.Regexp(`\$(PORT\b|\{PORT\})`)

// Expand replaces $PORT and ${PORT} in text with the port of the server.
func (s *Server) Expand(text string) string {
	return placeholder().ReplaceAllLiteralString(text, strconv.Itoa(int(s.addr.Port())))
}
