//go:build !linux

package peeruser

import (
	"errors"
	"net/netip"
)

const hasLookup = false

func lookup(_, _ netip.AddrPort) (uid uint32, err error) { return 0, errors.ErrUnsupported }
