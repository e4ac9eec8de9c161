//go:build !linux

package peeruser

import (
	"errors"
	"net/netip"
)

const hasLookup = false

// lookup always fails here. On Linux, it returns the user who holds one end of a TCP connection.
func lookup(_, _ netip.AddrPort) (uid uint32, err error) { return 0, errors.ErrUnsupported }
