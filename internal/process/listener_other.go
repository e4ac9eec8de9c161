//go:build !linux

package process

import "net/netip"

// OutsiderListens reports false, because only Linux tells which process has a socket.
func (*Tree) OutsiderListens(netip.AddrPort) bool { return false }
