package daemon

import (
	"cmp"
	"net"
	"net/netip"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/weblink"
)

// NoLinks is the value of Config.DashboardURL for a registrar that tells nobody where its dashboard is.
const NoLinks = "off"

// dashboardAddress returns where users reach the dashboard. listening and gossip are the host:port of the HTTP API and
// of the gossip, as they are bound and advertised. An explicit DashboardURL wins. A wildcard address is useless in a
// link, so the advertised host replaces it.
func (c *Config) dashboardAddress(listening, gossip string, isEncrypted bool) weblink.Address {
	if c.DashboardURL != "" {
		base, _ := weblink.Parse(c.DashboardURL) // NoLinks is no URL.
		return weblink.Address{Base: base}
	}
	// The addresses are in use, so they can be split.
	host, _, _ := net.SplitHostPort(c.HTTP) // A certificate may have this name, and not its address.
	bound, port, _ := net.SplitHostPort(listening)
	// A server gives its advertised name to everyone who logs in, wherever it listens.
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
