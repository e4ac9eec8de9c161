package machines

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// The states of a machine.
const (
	Up       = "up"
	Draining = "draining"
	Absent   = "absent"
	Unknown  = "unknown" // The store cannot say which nodes are its own.
)

// The keys that a machine may have.
const (
	OwnKey    = "own"
	SharedKey = "shared"
	ServerKey = "server"
)

// A Machine is a machine that has a key of its own, a server, or a node that has the shared key.
type Machine struct {
	Name     string               `json:"name"`
	ID       string               `json:"id,omitempty" doc:"Only a machine with a key of its own has one, and can be removed."`
	Key      string               `json:"key" enum:"own,shared,server"`
	CloneOf  string               `json:"clone_of,omitempty" doc:"The id of the machine on which it depends, because it has joined with a copy of that key and no token."`
	State    string               `json:"state" enum:"up,draining,absent,unknown"`
	Address  string               `json:"address,omitempty" doc:"Its first address, or else the one from which it has joined."`
	Tunneled bool                 `json:"tunneled" doc:"Whether it reaches NATS through the port of the API."`
	Versions []string             `json:"versions" doc:"Those of Tandem that its nodes run."`
	Joined   time.Time            `json:"joined,omitzero"`
	LastSeen time.Time            `json:"last_seen,omitzero" doc:"It is absent if the machine has never been seen."`
	Nodes    []identity.NodeID    `json:"nodes" doc:"Those that run now, or else those that ran last."`
	Pools    []enroll.MachinePool `json:"pools" doc:"Those of these nodes."`

	Vanished    bool              `json:"vanished,omitempty" doc:"Whether it is absent without having stopped in order. An ephemeral machine never is."`
	RemoveAfter string            `json:"remove_after,omitempty" doc:"How long an ephemeral machine may be gone, like 10m. Other machines have none."`
	Cordon      *Cordon           `json:"cordon,omitempty" doc:"It is present while the machine is closed to new work."`
	Unconfirmed []identity.NodeID `json:"unconfirmed,omitempty" doc:"Its nodes that have not confirmed the last cordon or uncordon. Programs of your own go on taking work."`
}

// IsPresent reports whether the machine has a node that answers.
func (m *Machine) IsPresent() bool { return m.State == Up || m.State == Draining }

// List returns the machines that joined with a key of their own and were not removed, the servers, and the nodes that
// log in with the cluster's shared key, all sorted by name. If the store cannot be read, List returns what it knows
// together with an [*uncertain.Error].
func (t *Tracker) List(ctx context.Context) (all []Machine, incomplete error) {
	// Include the nodes that connected since the last periodic scan.
	t.scanClients(time.Now())
	roster, live := t.cfg.Service.State.Roster(), t.liveNodes()
	var valid []*enroll.Machine
	for i := range roster.Machines {
		if !roster.Machines[i].IsRemoved() {
			valid = append(valid, &roster.Machines[i])
		}
	}
	all, err := t.describe(ctx, valid, live)
	if err != nil {
		incomplete = uncertain.Errorf("the records of machines cannot be read: %w", err)
	}
	// Drop the nodes that are already listed with a machine, so that each appears once.
	for _, m := range all {
		for _, n := range m.Nodes {
			delete(live, n.UUID)
		}
	}
	all = append(all, t.describeOthers(live, roster)...)
	slices.SortFunc(all, func(a, b Machine) int { return cmp.Or(strings.Compare(a.Name, b.Name), a.Joined.Compare(b.Joined)) })
	excuseReplaced(all)
	return all, incomplete
}

// describe returns the state of each machine, from its stored record and this server's recent observations. If the
// store fails, describe still returns all machines along with the error. A machine that seems absent is then reported
// as unknown, because its record might name a live node.
func (t *Tracker) describe(ctx context.Context, machines []*enroll.Machine, live map[identity.UUID]discovery.NodeRecord) (all []Machine, err error) {
	notes, err := t.readRecords(ctx, machines)
	t.mu.Lock()
	defer t.mu.Unlock()
	recent := t.recent()
	for i, m := range machines {
		var stored record
		if err == nil {
			stored = parseRecord(notes[i].Data)
		}
		known := stored.mergedWith(recent[m.Hash])
		one := t.summarize(known, live)
		// Each of these machines enrolled, and so has a key of its own.
		one.ID, one.Key = m.ID(), OwnKey
		one.Name = cmp.Or(m.Name, one.Name, m.ID())
		// From is the address from which the machine joined.
		one.Address = cmp.Or(one.Address, m.From)
		one.Joined = m.Joined
		one.CloneOf = fmt.Sprintf("%.8s", m.Original())
		t.addPolicy(&one, m.Policy, live)
		if err != nil && one.State == Absent {
			one.State = Unknown
		}
		one.Vanished = one.State == Absent && m.RemoveAfter == 0 && known.endsAbruptly()
		all = append(all, one)
	}
	return all, err
}

// recent returns what is known about nodes but may not be stored yet, grouped by the hash of the key with which their
// machine logs in. It combines what this server has seen and not saved with the descriptions that nodes publish, which
// also cover nodes that just connected to another server. The caller holds t.mu.
func (t *Tracker) recent() map[string][]observation {
	all := make(map[string][]observation)
	for hash, r := range t.unsaved {
		all[hash] = slices.Clone(r.Nodes)
	}
	for id, d := range t.descriptions {
		all[d.KeyHash] = append(all[d.KeyHash], observation{Node: identity.NodeID{UUID: id}, Seen: d.at.UTC(), Description: d.Description})
	}
	return all
}

// describeOthers describes the live nodes that belong to no enrolled machine. An enrolled machine connects with a key
// of its own, while others use the cluster's shared key. A node may publish a description, which has the hash of its
// key. A node is listed as a server if it has a server's name. It is listed with the shared key if it described itself
// with no enrolled key, or sent no description but hosts pools. Servers without a live node are added as absent.
func (t *Tracker) describeOthers(nodes map[identity.UUID]discovery.NodeRecord, roster *enroll.Roster) (all []Machine) {
	// No server has the empty name, so these are all servers.
	servers := t.cfg.Service.Recent().Others("")
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, n := range nodes {
		one := t.summarize(record{[]observation{{Node: n.Node}}}, nodes)
		d, isDescribed := t.descriptions[id]
		switch i := slices.IndexFunc(servers, func(s enroll.Server) bool { return s.Node() == n.Node.Name }); {
		case i >= 0:
			one.Key, one.Address = ServerKey, servers[i].Host
		// Command-line clients are nodes too. They have neither a description nor pools, and are left out.
		case isDescribed && roster.Find(d.KeyHash) == nil, !isDescribed && len(one.Pools) > 0:
			one.Key = SharedKey
		default:
			continue
		}
		all = append(all, one)
	}
	for _, s := range servers {
		if !slices.ContainsFunc(all, func(m Machine) bool { return m.Name == s.Node() }) {
			one := t.summarize(record{}, nil)
			one.Name, one.Address = s.Node(), s.Host
			one.Key = ServerKey
			all = append(all, one)
		}
	}
	return all
}

// summarize combines the nodes in a machine's record into one description. It uses the nodes that are up, or else those
// that ran last. The machine is up if any live node is not draining, draining if all are, and absent without live
// nodes. The caller holds t.mu.
func (t *Tracker) summarize(r record, live map[identity.UUID]discovery.NodeRecord) Machine {
	m := Machine{State: Absent, Versions: []string{}, Nodes: []identity.NodeID{}, Pools: []enroll.MachinePool{}}
	var nodes []observation
	for _, s := range r.Nodes {
		n, isLive := live[s.Node.UUID]
		if !isLive || n.State != discovery.StateUp {
			continue
		}
		// Take a fresh observation, and fill its gaps from the stored one.
		nodes = append(nodes, t.observe(s.Node.UUID, &n, time.Now()).filledFrom(s))
		if !n.Draining {
			m.State = Up
		} else if m.State == Absent {
			m.State = Draining
		}
	}
	if nodes == nil {
		nodes = r.lastRunning()
	}
	// The most recently seen node comes first, so it gives the name, the address and the time.
	for _, s := range nodes {
		m.Name, m.Address = cmp.Or(m.Name, s.Node.Name), cmp.Or(m.Address, s.Address)
		m.LastSeen = cmp.Or(m.LastSeen, s.Seen.Truncate(time.Second))
		m.Tunneled = m.Tunneled || s.IsTunneled
		m.Nodes = append(m.Nodes, s.Node)
		m.Pools = append(m.Pools, s.Pools...)
		if s.Version != "" && !slices.Contains(m.Versions, s.Version) {
			m.Versions = append(m.Versions, s.Version)
		}
	}
	m.Pools = sortedPools(m.Pools)
	slices.Sort(m.Versions)
	return m
}
