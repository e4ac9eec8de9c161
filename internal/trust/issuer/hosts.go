package issuer

import (
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

const maxHostBytes = 253

var hostName = lazy.Regexp(`^[A-Za-z0-9_][\w-]*(\.[A-Za-z0-9_][\w-]*)*$`)

// IsHost reports whether a certificate can be for host: an IP address, or a name without wildcards.
func IsHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Zone() == "" && !ip.IsUnspecified()
	}
	return len(host) <= maxHostBytes && hostName().MatchString(host)
}

// OwnAddresses returns the addresses at which other machines may reach this one. Those of IPv4 come first.
func OwnAddresses() (all []netip.Addr) {
	interfaces, _ := net.Interfaces() // After an error, the machine has only its name.
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, addr := range addrs {
			prefix, err := netip.ParsePrefix(addr.String())
			if err == nil && i.Flags&net.FlagUp != 0 && prefix.Addr().IsGlobalUnicast() {
				all = append(all, prefix.Addr())
			}
		}
	}
	slices.SortStableFunc(all, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return all
}

// Hosts returns the names and addresses of this machine, and those of more that a certificate can have.
func Hosts(more ...string) []string {
	hosts := slices.Concat(more, []string{"localhost", "127.0.0.1", "::1"})
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	for _, ip := range OwnAddresses() {
		hosts = append(hosts, ip.String())
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return !IsHost(host) })
}
