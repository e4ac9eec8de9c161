package enroll

import (
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/link/signpost"
	"github.com/tandem-actors/tandem/internal/link/tunnel"
)

// This file chooses the servers to which a machine connects.

// usable returns the indexes of the servers that may be of the cluster. The first sure of them have answered in the last
// [Member.Refresh]. If no server is left, it returns the named one.
func (m *Member) usable() (all []int, sure int) {
	var others []int
	for i, s := range m.Servers {
		if slices.Contains(m.strangers, s.place()) || i == 0 && m.isNamedGone {
			continue
		}
		if slices.Contains(m.confirmed, s.At(s.API)) {
			all = append(all, i)
		} else {
			others = append(others, i)
		}
	}
	if len(all)+len(others) == 0 && len(m.Servers) > 0 {
		return []int{0}, 0
	}
	return append(all, others...), len(all)
}

// Strangers returns the saved addresses at which another cluster has answered.
func (m *Member) Strangers() (addrs []string) {
	for _, s := range m.Servers {
		if slices.Contains(m.strangers, s.place()) {
			addrs = append(addrs, s.At(s.API))
		}
	}
	return addrs
}

func (s Server) natsURL() string { return "tls://" + s.At(s.NATS) }

// Advice returns which NATS servers the machine's connections shall use, if they take no tunnels.
func (m *Member) Advice() (a signpost.Advice) {
	all, sure := m.usable()
	a.Shun = slices.Clone(m.dropped)
	for _, s := range m.Servers {
		a.Shun = append(a.Shun, s.natsURL())
	}
	for n, i := range all {
		url := m.Servers[i].natsURL()
		a.Shun = without(a.Shun, url)
		if n < maxDialed && (n < sure || sure == 0) {
			a.Use = append(a.Use, url)
		}
	}
	return a
}

// URLs returns the addresses of the cluster's NATS servers, or of the tunnels to them, with commas between them.
func (m *Member) URLs() string {
	var urls []string
	for _, route := range m.Tunnels() {
		urls = append(urls, route.URL)
	}
	if urls == nil {
		urls = m.Advice().Use
	}
	return strings.Join(urls, ",")
}

// Hops returns the hosts that the machine dials: its proxy, or else its servers.
func (m *Member) Hops() (hosts []string) {
	if m.Route.IsProxied {
		if proxy := proxyFor(m.Address()); proxy != nil {
			return []string{proxy.Hostname()}
		}
	}
	for _, s := range m.Servers {
		hosts = append(hosts, s.Host)
	}
	return hosts
}

// Tunnels returns the tunnels to the cluster's NATS servers, or nil if the machine needs none. If the user's address
// has another port than its server, something in between chooses among the servers.
func (m *Member) Tunnels() (all []tunnel.Route) {
	if !m.Route.IsTunneled {
		return nil
	}
	named := m.clientOf(0)
	usable, _ := m.usable()
	slices.Sort(usable)
	for _, i := range usable {
		if named.Addr == m.Servers[0].At(m.Servers[0].API) && (i == 0 || m.Servers[i].HasOnePort) {
			all = append(all, m.clientOf(i).tunnel())
		}
	}
	if all == nil {
		return []tunnel.Route{named.tunnel()}
	}
	return all
}
