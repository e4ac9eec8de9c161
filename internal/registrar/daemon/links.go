package daemon

import (
	"cmp"
	"net"
	"net/netip"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// NoLinks is the value of Config.DashboardURL for a registrar that tells nobody where its dashboard is.
const NoLinks = "off"

// dashboardAddress returns where users reach the dashboard. listening and gossip are the host:port of the HTTP API and
// of the gossip, as they are bound and advertised. An explicit DashboardURL wins. A wildcard address is useless in a
// link, so the advertised host replaces it.
func (c *Config) dashboardAddress(listening, gossip string, isEncrypted bool) weblink.Address {
	if c.DashboardURL != "" {
		// The setting NoLinks does not parse, and the resulting empty base turns links off.
		base, _ := weblink.Parse(c.DashboardURL)
		return weblink.Address{Base: base}
	}
	// Prefer the configured host to the bound IP address, which a certificate may lack. All addresses are in use, so
	// splitting them cannot fail.
	host, _, _ := net.SplitHostPort(c.HTTP)
	bound, port, _ := net.SplitHostPort(listening)
	// A registrar that enrolls machines gives its advertised name to everyone who logs in, so its links use that name
	// wherever it listens.
	if ip, _ := netip.ParseAddr(bound); ip.IsUnspecified() || c.Enrolling.Handler != nil {
		known, _, _ := net.SplitHostPort(gossip)
		host = cmp.Or(c.Advertise, known)
	}
	scheme := "http://"
	if isEncrypted {
		scheme = "https://"
	}
	base, _ := weblink.Parse(scheme + net.JoinHostPort(host, port)) // Without a usable host, there are no links.
	return weblink.Address{Base: base, IsLocal: address.IsLoopback(host) || address.IsLoopback(bound)}
}
