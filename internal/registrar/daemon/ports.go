package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// A closed port often does no harm at first: connections in the other direction, or gossip over TCP,
// make up for it until something else fails. So on request a registrar tries all ports of the others.

const (
	askTimeout  = time.Second             // for another registrar to report its ports
	portTimeout = 2500 * time.Millisecond // for a port to answer; one lost packet does not count
	pingTries   = 10                      // of 200 ms each
	silentAfter = 10 * time.Second        // a node that is silent this long is not just switching NATS servers
	maxSilent   = 16                      // maximum number of silent nodes to probe
	maxPinged   = 1024                    // maximum number of silent nodes among which to look for those
)

// ports lists the addresses of a registrar that other registrars probe, besides its gossip address.
type ports struct {
	NATS   string        `json:"nats,omitempty"`
	Route  string        `json:"route,omitempty"`
	Ring   string        `json:"ring"`
	RingID identity.UUID `json:"ring_id"`
}

func (r *registrar) portsSubject(id identity.UUID) string {
	return namespace.Of(r.cfg.Realm) + "reg.ports." + id.String()
}

// servePorts tells other registrars on request which addresses this one listens on, so that they can probe them. These
// are the address of the membership ring and, if NATS is embedded, those for its clients and its links. The
// subscription lasts until the bus closes.
func (r *registrar) servePorts() error {
	own := ports{Ring: r.ring.Addr(), RingID: r.ringID}
	if r.broker != nil {
		own.NATS, own.Route = r.advertised(r.broker.Addr()), r.advertised(r.broker.ClusterAddr())
	}
	answer, err := json.Marshal(own)
	if err != nil {
		return err
	}
	_, err = r.data.Subscribe(r.portsSubject(r.discovery.Status().ID), "", func(_, reply string, _ []byte) {
		if reply != "" {
			_ = r.data.Publish(reply, "", answer) // If it is lost, the next check asks again.
		}
	})
	return err
}

// askPorts asks the registrar m over NATS which addresses it listens on.
func (r *registrar) askPorts(ctx context.Context, m discovery.Member) (p ports, err error) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	answer, err := r.data.Request(ctx, r.portsSubject(m.ID), nil)
	if err == nil {
		err = json.Unmarshal(answer, &p)
	}
	return p, err
}

// findings collects the results of probes that run at the same time.
type findings struct {
	sync.WaitGroup

	mu  sync.Mutex // guards all
	all []finding.Finding
}

func (f *findings) add(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = append(f.all, finding.In(err))
}

// probe checks the network to other registrars and to nodes that are no longer heard over NATS, and returns the
// problems, sorted by their texts. It also names processes that are refused. Each registrar is asked for its ports
// over NATS. If that fails, it is reported as down if gossip misses it too, and otherwise its NATS route is the
// suspect.
func (r *registrar) probe(ctx context.Context) []finding.Finding {
	s := r.discovery.Status()
	var f findings
	for process, why := range r.discovery.Internal(door.Key{}).Refused() {
		f.add(finding.Finding{Code: finding.OtherRelease, Subject: process}.Errorf("%w", why))
	}
	for _, m := range slices.Concat(s.Members, s.Missing) {
		if m.ID == s.ID {
			continue
		}
		f.Go(func() {
			// A gossiped route is the address for links to the member's embedded NATS, a space and that server's ID.
			route, server, _ := strings.Cut(m.Route, " ")
			switch p, err := r.askPorts(ctx, m); {
			case err == nil:
				r.probePorts(ctx, &f, m, p)
			case slices.Contains(s.Missing, m):
				f.add(registrarDown(m))
			case r.broker != nil && (errors.Is(err, context.DeadlineExceeded) || !r.broker.IsLinked(server)):
				// With embedded NATS (r.broker), the request would have used this route, so probe it. Other errors than
				// a timeout do not point to the route, unless the two NATS servers are not linked.
				r.probePorts(ctx, &f, m, ports{Route: route})
			}
		})
	}
	if s.Degraded == "" { // If the registrar is degraded, silence may not be the nodes' fault.
		r.probeNodes(ctx, &f)
	}
	f.Wait()
	slices.SortFunc(f.all, byText)
	return f.all
}

func byText(a, b finding.Finding) int { return strings.Compare(a.Text, b.Text) }

func registrarDown(m discovery.Member) error {
	f := finding.About(finding.Down, m.Name)
	f.Subject += " at " + m.Addr
	f.Host, _, _ = net.SplitHostPort(m.Addr) // It is an IP address and a port.
	return f.Errorf("%s answers neither by gossip nor by NATS: start it, or check its network", f.Subject)
}

// probePorts tries the gossip address of the registrar m and its ports p, and adds a finding for each that does not
// answer. The probes run in the background, so the caller must wait for f. UDP pings may be lost, and are repeated.
// Only registrars gossip at m.Addr. p.Ring is for a second protocol, which shows which of all processes are alive.
func (r *registrar) probePorts(ctx context.Context, f *findings, m discovery.Member, p ports) {
	connects := func(addr string) bool {
		c, err := (&net.Dialer{Timeout: portTimeout}).DialContext(ctx, "tcp", addr)
		if err == nil {
			_ = c.Close() // Nothing was sent.
		}
		return err == nil
	}
	pings := func(ping func(identity.UUID, string) bool, id identity.UUID) func(string) bool {
		return func(addr string) bool {
			for try := 0; try < pingTries && ctx.Err() == nil; try++ {
				if ping(id, addr) {
					return true
				}
			}
			return false
		}
	}
	for _, port := range []struct {
		code       finding.Code
		addr, what string
		answers    func(addr string) bool
	}{
		{finding.OtherPort, p.NATS, "TCP, NATS for nodes", connects},
		{finding.RoutePort, p.Route, "TCP, links between NATS servers", connects},
		{finding.GossipPort, m.Addr, "TCP, gossip", connects},
		{finding.GossipPort, m.Addr, "UDP, gossip", pings(r.discovery.PingAt, m.ID)},
		{finding.OtherPort, p.Ring, "TCP, membership", connects},
		{finding.OtherPort, p.Ring, "UDP, membership", pings(r.ring.PingAt, p.RingID)},
	} {
		if port.addr == "" || address.IsLoopback(port.addr) && !address.IsLoopback(m.Addr) {
			continue // It is not meant for other machines.
		}
		f.Go(func() {
			// A wildcard host such as 0.0.0.0 is replaced by the host of m.
			if addr := withMemberHost(m.Addr, port.addr); !port.answers(addr) {
				closed := finding.Finding{Code: port.code, Subject: fmt.Sprintf("%s (%s)", addr, port.what), Registrars: []string{m.Name}}
				f.add(closed.Errorf("registrar %s does not answer at %s: open that port on both machines", m.Name, closed.Subject))
			}
		})
	}
}

// probeNodes reports nodes that answer a gossip ping, but have no subscription on NATS, which points to a blocked port.
// Nodes that were heard within silentAfter are skipped, because they may only be switching servers.
func (r *registrar) probeNodes(ctx context.Context, f *findings) {
	heard := make(map[identity.UUID]bool)
	members := r.ring.Members()
	for _, n := range r.discovery.Nodes() {
		heard[n.Node.UUID] = n.State == discovery.StateUp || time.Since(r.heardAt(n.Node)) < silentAfter
		// A guest is a node for which the gossip ring had no room. It is not a member, but answers pings at GuestAddr.
		if _, err := netip.ParseAddrPort(n.GuestAddr); err == nil {
			members = append(members, discovery.RingMember{ID: n.Node.UUID, Name: n.Node.Name, Role: discovery.RoleNode, Addr: n.GuestAddr})
		}
	}
	members = slices.DeleteFunc(members, func(m discovery.RingMember) bool { return m.Role != discovery.RoleNode || heard[m.ID] })
	// toProbe limits the number of nodes, and prefers those that answer a ping.
	for _, m := range toProbe(members, r.ring.PingAt) {
		f.Go(func() {
			// Ask NATS whether the node subscribes to its control subject; known is false if NATS cannot tell. The
			// registry is not enough, because a closing node leaves it while still connected.
			listens, known := r.data.Holds(ctx, namespace.Of(r.cfg.Realm)+"n."+m.ID.String()+".ctl.*")
			if known && !listens && r.ring.PingAt(m.ID, m.Addr) {
				host, _, _ := net.SplitHostPort(m.Addr) // It is an IP address and a port.
				deaf := finding.Finding{Code: finding.NoNATS, Subject: "node " + m.Name + " on " + host}
				f.add(deaf.Errorf("%s runs, but does not reach NATS: open that port (usually 4222), or see the node's log", deaf.Subject))
			}
		})
	}
}

// toProbe returns up to maxSilent of the silent nodes, which are not heard over NATS but may still answer a gossip
// ping. If there are more, it pings up to maxPinged and picks those that answer, because dead nodes can stay in the
// registry for minutes and would crowd out the live ones.
func toProbe(silent []discovery.RingMember, ping func(id identity.UUID, addr string) bool) (picked []discovery.RingMember) {
	if len(silent) <= maxSilent {
		return silent
	}
	answers := make([]bool, min(len(silent), maxPinged))
	var pinging sync.WaitGroup
	for i := range answers {
		pinging.Go(func() { answers[i] = ping(silent[i].ID, silent[i].Addr) })
	}
	pinging.Wait()
	for i, hasAnswered := range answers {
		if hasAnswered && len(picked) < maxSilent {
			picked = append(picked, silent[i])
		}
	}
	return picked
}
