package registrar

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// These types add the methods of cli.Tabular to types of the HTTP API, so that they print in every format.
type (
	actors  httpapi.Actors
	actor   httpapi.Actor
	nodes   httpapi.Nodes
	members httpapi.Registrars
	status  httpapi.Status
	evicted httpapi.Evicted
	drained httpapi.Drained
	event   httpapi.Event
)

// Table lists actors, one per line.
func (l actors) Table() cli.Table {
	t := cli.Table{
		Header: []string{"NAME", "NODE", "STATE", "ENDPOINTS", "REGISTERED", "UUID", "NODE UUID", "NODE SEEN", "SINCE", "ALL ENDPOINTS"},
		Wide:   4,
	}
	now := time.Now()
	for _, r := range l.Actors {
		t.Rows = append(t.Rows, []string{
			actorname.Shown(r.Actor.Name), r.Actor.Node.Name, string(r.State), endpoints(r.Endpoints), cli.Ago(now, r.Registered), r.Actor.UUID.String(),
			r.Actor.Node.UUID.String(), seen(now, r.NodeLastSeen), cli.Moment(r.Registered), strings.Join(r.Endpoints, ","),
		})
	}
	return t
}

// Names returns the names of the actors.
func (l actors) Names() iter.Seq[string] {
	return each(l.Actors, func(r discovery.Record) string { return r.Actor.Name })
}

// Items returns the actors.
func (l actors) Items() iter.Seq[any] { return items(l.Actors) }

// Table returns a list with one actor.
func (a actor) Table() cli.Table { return actors{Actors: []discovery.Record{a.Record}}.Table() }

// Names returns the name of the actor.
func (a actor) Names() iter.Seq[string] { return cli.One(a.Actor.Name) }

// Table lists nodes, one per line.
func (l nodes) Table() cli.Table {
	t := cli.Table{Header: []string{"NAME", "STATE", "ACTORS", "LAST SEEN", "UUID", "VERSION", "WHY", "BEHIND", "EPOCH"}, Wide: 2}
	now := time.Now()
	for _, n := range l.Nodes {
		t.Rows = append(t.Rows, []string{
			n.Node.Name, httpapi.NodeState(n), strconv.Itoa(n.Actors), seen(now, n.LastSeen), n.Node.UUID.String(),
			release.Describe(n.Version), n.Reason, yes(n.Behind), strconv.FormatUint(n.Epoch, 10),
		})
	}
	return t
}

// wideNodes are nodes with their direct connections.
type wideNodes struct {
	nodes
	direct httpapi.DirectPeers
}

// Table returns the table of the nodes, with an extra column for direct connections.
func (l wideNodes) Table() cli.Table {
	t, direct := l.nodes.Table(), l.direct.Names(l.Nodes)
	t.Header = append(t.Header, "DIRECT TO")
	for i, n := range l.Nodes {
		t.Rows[i] = append(t.Rows[i], direct(n.Node.UUID))
	}
	return t
}

// Names returns the names of the nodes.
func (l nodes) Names() iter.Seq[string] {
	return each(l.Nodes, func(n discovery.NodeRecord) string { return n.Node.Name })
}

// Items returns the nodes.
func (l nodes) Items() iter.Seq[any] { return items(l.Nodes) }

// Table lists registrars, one per line.
func (l members) Table() cli.Table {
	t := cli.Table{Header: []string{"NAME", "GOSSIP", "ASKED", "UUID", "VERSION"}}
	for _, m := range l.Registrars {
		t.Rows = append(t.Rows, []string{m.Name, m.Addr, yes(m.Self), m.ID.String(), release.Describe(m.Version)})
	}
	return t
}

// Names returns the names of the registrars.
func (l members) Names() iter.Seq[string] {
	return each(l.Registrars, func(m httpapi.Peer) string { return m.Name })
}

// Items returns the registrars.
func (l members) Items() iter.Seq[any] { return items(l.Registrars) }

// Table lists the fields, one per line.
func (s status) Table() cli.Table {
	nats := "connected"
	ready := "yes"
	degraded := "no"
	if s.BusError != "" {
		nats = s.BusError
	}
	if !s.Ready {
		ready = "no: " + s.NotReady
	}
	if s.Degraded != "" {
		degraded = "yes: " + s.Degraded
	}
	t := cli.Table{Rows: [][]string{
		{"registrar", fmt.Sprintf("%s, realm %s, started %s", s.Name, s.Realm, cli.Ago(time.Now(), s.Started))},
		{"version", release.Describe(s.Version)},
		{"ready", ready},
		{"degraded", degraded},
		{"nats", nats},
		{"advisories", s.Advisories},
		{"nodes", fmt.Sprintf("%d up, %d suspect, %d evicted, %d behind", s.Nodes, s.Suspects, s.Evicted, s.Behind)},
		{"actors", strconv.Itoa(s.Actors)},
		{"events", strconv.FormatUint(s.Events, 10)},
		{"messages", fmt.Sprintf("%d dropped, %d malformed", s.Dropped, s.Malformed)},
		{"asking", fmt.Sprintf("%d streams, %d waiting queries", s.Watchers, s.Waiters)},
		{"registrars", fmt.Sprintf("%d alive of %d, health score %d", max(len(s.Members), 1), max(s.Known, len(s.Members), 1), s.HealthScore)},
	}}
	if s.StateError != "" {
		t.Rows = append(t.Rows, []string{"state", "not saved: " + s.StateError})
	}
	if h := s.History; !h.Oldest.IsZero() {
		text := fmt.Sprintf("back to %s, %d MiB", h.Oldest.Format(time.RFC3339), (h.Bytes+1<<20-1)>>20)
		if !h.IsDurable {
			text += ", until this process ends"
		}
		t.Rows = append(t.Rows, []string{"history", text})
	}
	if s.History.Error != "" {
		t.Rows = append(t.Rows, []string{"history", s.History.Error})
	}
	if c := s.Clock; c.Compared > 0 {
		t.Rows = append(t.Rows, []string{"clocks", cmp.Or(c.Problem, fmt.Sprintf("those of %d registrars agree", c.Compared+1))})
	}
	if s.VotersError != "" {
		t.Rows = append(t.Rows, []string{"voters", s.VotersError})
	}
	if s.TokensError != "" {
		t.Rows = append(t.Rows, []string{"tokens", s.TokensError})
	}
	if !s.CertificateExpires.IsZero() {
		t.Rows = append(t.Rows, []string{"certificate", cmp.Or(s.CertificateError, "valid until "+s.CertificateExpires.Format(time.RFC3339))})
	}
	for _, m := range s.Members {
		t.Rows = append(t.Rows, []string{"member", m.Name + " at " + m.Addr})
	}
	return t
}

// Names returns the name of the registrar.
func (s status) Names() iter.Seq[string] { return cli.One(s.Name) }

// Table lists the registrars that were checked, one per line.
func (c checkResult) Table() cli.Table {
	t := cli.Table{Header: []string{"REGISTRAR", "NAME", "HEALTHY", "TOOK", "NODES", "ACTORS", "WHY"}}
	for i, why := range c.whys() {
		s := c.Registrars[i]
		if s.Via != "" {
			s.Addr = "through " + s.Via
		}
		t.Rows = append(t.Rows, []string{
			s.Addr, s.Name, yes(s.Healthy), fmt.Sprintf("%d ms", s.TookMS), strconv.Itoa(s.Nodes), strconv.Itoa(s.Actors), why,
		})
	}
	return t
}

// Names returns the addresses of the registrars that were named.
func (c checkResult) Names() iter.Seq[string] {
	named := slices.DeleteFunc(slices.Clone(c.Registrars), func(s registrarHealth) bool { return s.Via != "" })
	return each(named, func(s registrarHealth) string { return s.Addr })
}

// Items returns the registrars that were checked.
func (c checkResult) Items() iter.Seq[any] { return items(c.Registrars) }

// Table describes the eviction.
func (e evicted) Table() cli.Table {
	return cli.Table{
		Header: []string{"EVICTED", "ACTORS", "UUID", "WHY", "FORCED"},
		Rows:   [][]string{{e.Node.Name, strconv.Itoa(e.Actors), e.Node.UUID.String(), e.Reason, yes(e.Forced)}},
	}
}

// Names returns the name of the node.
func (e evicted) Names() iter.Seq[string] { return cli.One(e.Node.Name) }

// Table describes the draining registrar.
func (d drained) Table() cli.Table {
	return cli.Table{Header: []string{"REGISTRAR", "DRAINING"}, Rows: [][]string{{d.Registrar, yes(d.Draining)}}}
}

// Names returns the name of the registrar.
func (d drained) Names() iter.Seq[string] { return cli.One(d.Registrar) }

// Table returns the event as one row.
func (e event) Table() cli.Table {
	row := []string{e.Time.Local().Format(time.TimeOnly), e.Type, "", "", e.Reason, e.Index, "", ""}
	if e.Node != nil {
		row[2], row[6] = e.Node.Name, e.Node.UUID.String()
	}
	if e.Actor != nil {
		row[3], row[7] = actorname.Shown(e.Actor.Name), e.Actor.UUID.String()
	}
	if e.Type == httpapi.TypeSnapshot {
		row[4] = string(e.State)
	}
	if e.Canceller != "" {
		row[4] = "by " + e.Canceller + ": " + e.Reason
	}
	row[4] = actorname.InText(row[4])
	return cli.Table{Header: []string{"TIME", "EVENT", "NODE", "ACTOR", "WHY", "INDEX", "NODE UUID", "ACTOR UUID"}, Rows: [][]string{row}, Wide: 3}
}

// Names returns the name of the actor or, if it concerns none, of the node.
func (e event) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		switch {
		case e.Actor != nil:
			yield(e.Actor.Name)
		case e.Node != nil:
			yield(e.Node.Name)
		}
	}
}

// each returns the results of f for the elements of list, in order.
func each[T, R any](list []T, f func(T) R) iter.Seq[R] {
	return func(yield func(R) bool) {
		for _, v := range list {
			if !yield(f(v)) {
				return
			}
		}
	}
}

func items[T any](list []T) iter.Seq[any] { return each(list, func(v T) any { return v }) }

// seen formats the time of a node's last heartbeat. The time is zero if the registrar knows the node only from
// gossip.
func seen(now, at time.Time) string {
	if at.IsZero() {
		return "by gossip"
	}
	return cli.Ago(now, at)
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// endpoints formats the first three names, and the number of the others.
func endpoints(names []string) string {
	const most = 3
	if len(names) > most {
		return fmt.Sprintf("%s,+%d", strings.Join(names[:most], ","), len(names)-most)
	}
	return strings.Join(names, ",")
}
