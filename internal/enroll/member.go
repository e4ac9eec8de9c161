package enroll

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// Limit (cluster): Servers whose addresses a machine remembers: {}. It also finds the others while it is connected.
const maxSaved = 32

// A Member is what a machine that has joined remembers of its cluster.
type Member struct {
	Version int    `json:"version"`
	Pin     Pin    `json:"pin"`
	Token   string `json:"token_hash"` // The hash of the token with which it has joined.
	// Servers begins with the one that the user has named. That entry has the user's address for it.
	Servers []Server `json:"servers"`
	// Route leads to the first of them. A stored member may have none.
	Route Route `json:"route,omitzero"`
	// Rival is the id of a restored server that has run beside the cluster, at one of its addresses. Label and Left are
	// those of [Member.Homes].
	Rival string `json:"rival,omitempty"`
	Label string `json:"label,omitempty"`
	Left  []Home `json:"left,omitempty"`

	dir        string
	isBorrowed bool     // Another process owns dir, so nothing is written there.
	standing   Standing // As the last server has said.
	text       []byte   // What was last read or written.
	isUnsaved  bool     // That write has failed.

	// These slices are replaced, and never modified, so copies may share them.
	confirmed   []string // The host:port of each API at which the cluster has answered in the last Refresh.
	strangers   []string // The places of those Servers at which another cluster has answered.
	heard       []Server // The sender of a notice that the next Refresh must judge.
	dropped     []string // The URLs of the NATS servers that have lately left the list.
	isNamedGone bool     // The named server is silent, and the others do not list it.
}

// OpenMember returns what the machine with that state directory remembers. The error matches [ErrNoState] if it has
// not joined.
func OpenMember(stateDir string) (*Member, error) {
	return openMemberAt(KeysIn(stateDir))
}

// Borrow returns a member that only reads the directory of keys dir. Unless that is from a machine that has joined, the member
// has no Servers, and must first find them with [Member.Move].
func Borrow(dir string) (*Member, error) {
	if m, err := openMemberAt(dir); err == nil {
		m.isBorrowed = true
		return m, nil
	}
	authority, err := readFile(dir, caFile, parseCertificate)
	if e, ok := errors.AsType[*keys.Error](err); ok {
		e.Hint = "name a readable directory with the files node and ca.crt of the cluster, or join with a token"
		return nil, e
	}
	return &Member{Pin: pinOf(authority), dir: dir, isBorrowed: true}, nil
}

// Copy returns a member for another goroutine, which writes no file.
func (m *Member) Copy() *Member {
	c := *m
	c.Servers, c.isBorrowed = slices.Clone(m.Servers), true
	return &c
}

func openMemberAt(dir string) (*Member, error) {
	m := &Member{dir: dir}
	if err := checkKeys(m.dir, clusterFile, "a machine that has joined"); err != nil {
		return nil, err
	}
	return readFile(m.dir, clusterFile, func(text []byte) (*Member, error) {
		switch err := json.Unmarshal(text, m); {
		case err != nil:
			return nil, err
		case m.Version != formatVersion:
			return nil, fmt.Errorf("it has version %d, and this release knows only %d", m.Version, formatVersion)
		case len(m.Servers) == 0:
			return nil, errors.New("it names no server")
		}
		m.text = encodeJSON(m)
		return m, nil
	})
}

// SaveMember stores what a join token has yielded. It replaces what an earlier token of the same cluster has.
func SaveMember(stateDir, token string, g *Grant, r Route) (*Member, error) {
	m := &Member{Version: formatVersion, Token: hashOf(token), Route: r, dir: KeysIn(stateDir), standing: g.Standing}
	m.Servers = g.Servers[:min(len(g.Servers), maxSaved)]
	m.Pin, _ = PinIn(token) // It has verified the server.
	before, missing := OpenMember(stateDir)
	if missing == nil {
		before.moveHome(r.Addr, g.Servers)
		m.Label, m.Left = before.Label, before.Left
	}
	m.text = encodeJSON(m)
	m.confirmNamed()
	fill := func(dir string) error {
		if err := writeFiles(dir, map[string]string{keys.Node: g.NodeKey, caFile: g.Authority}); err != nil {
			return err
		}
		return writeFile(dir, clusterFile, m.text) // Last, because it says that the token need not be sent again.
	}
	if missing == nil {
		return m, fill(m.dir)
	}
	return m, createKeys(m.dir, fill)
}

// HasUsed reports whether the machine has joined with that token.
func (m *Member) HasUsed(token string) bool { return m.Token == hashOf(token) }

// Address returns the host:port of the server that the user has named.
func (m *Member) Address() string { return cmp.Or(m.Route.Addr, m.Servers[0].At(m.Servers[0].API)) }

// Move makes the server at the first of addrs that answers the one that the user has named, if it belongs to the cluster.
// If that server refuses a key that another server knows, the machine keeps the server that it has.
//
// An address that the user has named before may be left in a unit file, long after its server was retired. So it counts
// no more than the other saved ones.
func (m *Member) Move(ctx context.Context, addrs []string) error {
	if len(m.Servers) > 1 && slices.ContainsFunc(addrs, func(addr string) bool { return ClientAt(addr, m.Pin).Addr == m.Address() }) {
		if err := m.Refresh(ctx); m.doesWithoutNamed(err) {
			return err
		}
	}
	c, err := Choose(ctx, Clients(addrs, m.Pin))
	if err != nil {
		return err
	}
	err = m.moveTo(ctx, c)
	if hasCode(err, CodeUnknown) && m.Refresh(ctx) == nil && !m.standing.IsUnknown {
		return nil
	}
	if err != nil {
		return err
	}
	return m.Refresh(ctx)
}

// Resume learns of new servers and of the standing of the machine's key at startup. It also finds out whether a tunnel
// is still the way to NATS.
func (m *Member) Resume(ctx context.Context) error {
	err := m.Refresh(ctx)
	if !m.Route.IsTunneled || m.doesWithoutNamed(err) {
		return err
	}
	if m.moveTo(ctx, m.clientOf(0)) == nil && err != nil { // It waits for a server that is starting.
		return m.Refresh(ctx)
	}
	return err
}

// doesWithoutNamed reports whether a Refresh with that result has found a stranger at the user's address, or only others.
func (m *Member) doesWithoutNamed(refreshed error) bool {
	return slices.Contains(m.strangers, m.Servers[0].place()) || refreshed == nil && !m.isNamedConfirmed()
}

func (m *Member) isNamedConfirmed() bool {
	return slices.Contains(m.confirmed, m.Servers[0].At(m.Servers[0].API))
}

// confirmNamed notes that the named server has just answered for the machine's cluster.
func (m *Member) confirmNamed() {
	named := m.Servers[0]
	m.confirmed = append(without(m.confirmed, named.At(named.API)), named.At(named.API))
	m.strangers, m.isNamedGone = without(m.strangers, named.place()), false
}

// moveTo saves the server of c as the one that the user has named, with the route to its NATS. If its host is new, it
// first asks that server to add the host to its certificate.
func (m *Member) moveTo(ctx context.Context, c Client) error {
	info, err := c.AwaitInfo(ctx)
	if err != nil {
		return err
	}
	if len(m.Servers) == 0 || info.Servers[0].Host != m.Servers[0].Host {
		password, err := m.password()
		if err != nil {
			return err
		}
		if _, err := c.Enroll(ctx, member, password); err != nil {
			return err
		}
	}
	route, err := c.FindNATS(ctx, &info)
	if err != nil && info.Port == PortAll { // The machine keeps the way that has worked.
		return err
	}
	m.moveHome(route.Addr, info.Servers)
	defer m.confirmNamed()
	return m.save(info.Servers, route)
}

// hasCode reports whether err is a problem with that code.
func hasCode(err error, code string) bool {
	p, ok := errors.AsType[*webcore.Problem](err)
	return ok && p.Code == code
}

// clientOf returns the client for the server with that index.
func (m *Member) clientOf(i int) Client { return m.clientFor(i, m.Servers[i]) }

// clientFor returns the client for s. With the index 0, it is the server that the user has named.
func (m *Member) clientFor(i int, s Server) Client {
	r := Route{Addr: s.At(s.API), IsProxied: m.Route.IsProxied}
	if i == 0 {
		r.Addr = m.Address()
	}
	return r.client(m.Pin)
}

// save replaces the servers and the route, and writes the member if it has changed. Each call repeats a write that has
// failed, but only the first returns the error.
func (m *Member) save(servers []Server, r Route) error {
	servers = slices.Clone(servers[:min(len(servers), maxSaved)])
	// Each server names itself first, and without its serial. Neither must cause a write.
	for i := range servers {
		servers[i].Serial = 0
	}
	slices.SortStableFunc(servers[1:], func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
	for i, s := range m.Servers {
		// The server that answers behind a load balancer has not left. Advice passes over those that are still listed.
		s.Serial = 0
		if !slices.Contains(servers, s) && (i == 0 || s.Name != servers[0].Name) {
			m.dropped = append(without(m.dropped, s.natsURL()), s.natsURL())
		}
	}
	m.dropped = m.dropped[max(0, len(m.dropped)-2*maxSaved):]
	m.strangers = slices.DeleteFunc(slices.Clone(m.strangers), func(place string) bool {
		return !slices.ContainsFunc(servers, func(s Server) bool { return s.place() == place })
	})
	m.Servers, m.Route = servers, r
	text := encodeJSON(m)
	isNew := !bytes.Equal(text, m.text)
	if m.isBorrowed || !isNew && !m.isUnsaved {
		return nil
	}
	err := writeFile(m.dir, clusterFile, text)
	m.text, m.isUnsaved = text, err != nil
	if !isNew {
		return nil
	}
	return err
}
