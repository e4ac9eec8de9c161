package daemon

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// meshEvery is how often a registrar checks for new NATS servers to link to.
const meshEvery = 500 * time.Millisecond

// A linker has the methods of a broker that mesh needs.
type linker interface {
	Link(routes []string) error
	Renew(route string) error
	IsLinked(id string) bool
}

// A mesh links the NATS of this registrar to those of all other registrars. Their routes come by
// gossip, as host:port, a space, and the ID of the server.
type mesh struct {
	broker        linker
	log           *slog.Logger
	routes        map[string]string    // by server ID
	loggedError   string               // The error that was logged last; empty after a success.
	unlinkedSince map[string]time.Time // by server ID: since when a member's server has been unlinked
	split         atomic.Pointer[partition]
}

// A partition means that other registrars are alive, but their NATS servers are not linked to this one. Nodes on
// one side cannot reach nodes on the other.
type partition struct {
	err        error // the message for operators, which names those registrars
	isMinority bool  // this registrar is on the smaller side, so nodes should use another
}

// splitAfter is how long a link may be missing before that counts as a partition. Links take a second to come up,
// and a dead registrar's NATS disappears a few seconds before gossip reports the death.
const splitAfter = 10 * time.Second

// detectPartition detects a partition: live members whose NATS servers are not linked. A registrar on the smaller side
// reports that it is not ready, so that new nodes all join the larger side. Of two equal sides, the one with the
// lowest ID is ready.
func (m *mesh) detectPartition(now time.Time, s discovery.Status) {
	unlinkedSince := make(map[string]time.Time)
	var found partition
	var namesThere []string
	split := finding.Finding{Code: finding.Split}
	// "Here" is the side of this registrar, including itself, and "there" are the members cut off from it.
	sizeHere := 1
	lowestHere := s.ID.String()
	lowestThere := ""
	for member, server := range otherBrokers(s) {
		id := member.ID.String()
		if m.broker.IsLinked(server) {
			sizeHere, lowestHere = sizeHere+1, min(lowestHere, id)
			continue
		}
		since, known := m.unlinkedSince[server]
		if !known {
			since = now
		}
		unlinkedSince[server] = since
		if now.Sub(since) < splitAfter {
			sizeHere, lowestHere = sizeHere+1, min(lowestHere, id) // Its link may be coming up.
			continue
		}
		// A gossiped route is an address, a space and a server ID.
		addr, _, _ := strings.Cut(member.Route, " ")
		namesThere = append(namesThere, fmt.Sprintf("%s at %s", member.Name, withMemberHost(member.Addr, addr)))
		split.Registrars = append(split.Registrars, member.Name)
		if lowestThere == "" || id < lowestThere {
			lowestThere = id
		}
	}
	found.isMinority = sizeHere < len(namesThere) || sizeHere == len(namesThere) && lowestThere < lowestHere
	m.unlinkedSince = unlinkedSince
	// Log only changes of the state. Nil means no partition.
	before := m.split.Load()
	if len(namesThere) == 0 {
		m.split.Store(nil)
		if before != nil {
			// Log: The split is over.
			m.log.Info("linked again to the NATS of all registrars")
		}
		return
	}
	slices.Sort(namesThere)
	slices.Sort(split.Registrars)
	found.err = split.Errorf("split: its NATS server is not linked to that of registrar %s, "+
		"so nodes that use the one do not reach those that use the other; open that port between the registrars", strings.Join(namesThere, ", "))
	m.split.Store(&found)
	if before == nil || before.err.Error() != found.err.Error() {
		// Log: Nodes of one registrar do not reach those of another. Open the port in `reason`, usually 6222.
		m.log.Error("the cluster is split", slog.String("reason", found.err.Error()))
	}
}

// splitReason returns why the cluster is split, or "".
func (m *mesh) splitReason() string {
	if s := m.split.Load(); s != nil {
		return s.err.Error()
	}
	return ""
}

// routeOf returns the route that this registrar gossips.
func routeOf(addr, server string) string { return addr + " " + server }

// run keeps this registrar's NATS server connected to those of the registrars that gossip reports, and watches for a
// network partition, until ctx is done.
func (m *mesh) run(ctx context.Context, status func() discovery.Status) {
	ticker := time.NewTicker(meshEvery)
	defer ticker.Stop()
	for {
		s := status()
		m.update(s)
		m.detectPartition(time.Now(), s)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// update links to the NATS of all members. It gives up routes to registrars that are no longer
// members, unless their links are up: the network may have cut off gossip and not NATS.
func (m *mesh) update(s discovery.Status) {
	routes := make(map[string]string)
	for member, server := range otherBrokers(s) {
		// A gossiped route is an address, a space and a server ID.
		addr, _, _ := strings.Cut(member.Route, " ")
		routes[server] = "nats://" + withMemberHost(member.Addr, addr)
	}
	for server, route := range m.routes {
		if routes[server] == "" && m.broker.IsLinked(server) {
			routes[server] = route
		}
	}
	if maps.Equal(routes, m.routes) {
		// The routes are unchanged, but a link may be down because its password was rotated.
		m.renewPasswords()
		return
	}
	// A restarted registrar has a new server ID but the same route, so remove duplicates.
	all := slices.Compact(slices.Sorted(maps.Values(routes)))
	if err := m.broker.Link(all); err != nil {
		// Log each error once, not on every attempt.
		if m.loggedError != err.Error() {
			m.loggedError = err.Error()
			// Log: The NATS server refused the list of other servers, and the registrar tries again. If `tandem
			// check` fails, restart the registrar.
			m.log.Warn("not linked to the NATS of other registrars", slog.Any("routes", all), slog.Any("error", err))
		}
		return // The next update tries again.
	}
	m.routes, m.loggedError = routes, ""
	// Log: The list of NATS servers to link to has changed.
	m.log.Info("linked to the NATS of other registrars", slog.Any("routes", all))
}

// renewPasswords updates the passwords for the NATS servers of other registrars that are not connected. The passwords
// depend on the cluster's secret keys, which may have been replaced.
func (m *mesh) renewPasswords() {
	for server, route := range m.routes {
		if !m.broker.IsLinked(server) {
			if err := m.broker.Renew(route); err != nil {
				// Log: The NATS server refused a change after keys were replaced. If `tandem check` fails,
				// restart the registrar.
				m.log.Warn("cannot renew the password for the NATS of another registrar", slog.String("route", route), slog.Any("error", err))
			}
		}
	}
}

// otherBrokers yields the other members with a built-in NATS, and the ID of each server.
func otherBrokers(s discovery.Status) iter.Seq2[discovery.Member, string] {
	return func(yield func(discovery.Member, string) bool) {
		for _, member := range s.Members {
			// A gossiped route is an address, a space and a server ID.
			addr, server, ok := strings.Cut(member.Route, " ")
			if _, _, err := net.SplitHostPort(addr); !ok || err != nil {
				continue // It has no built-in NATS.
			}
			if member.ID != s.ID && !yield(member, server) {
				return
			}
		}
	}
}

// firstUnlinked returns the name of a member whose NATS is not linked yet, or "". It skips a dead member whose address
// already belongs to a successor, because that link will never come up.
func firstUnlinked(s discovery.Status, broker linker) string {
	for member, server := range otherBrokers(s) {
		if !broker.IsLinked(server) && !isReplaced(s, member) {
			return member.Name
		}
	}
	return ""
}

// withMemberHost makes an address that another registrar listens on dialable. If addr has a wildcard host such as
// 0.0.0.0, it gets the host of member, that registrar's gossip address. Otherwise addr is returned unchanged.
func withMemberHost(member, addr string) string {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || !at.Addr().IsUnspecified() {
		return addr
	}
	host, _, err := net.SplitHostPort(member)
	if err != nil {
		return addr
	}
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return net.JoinHostPort(host, port)
}
