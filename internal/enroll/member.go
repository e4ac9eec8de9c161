package enroll

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/link/tunnel"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A Member is what a machine that has joined remembers of its cluster.
type Member struct {
	Version int    `json:"version"`
	Pin     Pin    `json:"pin"`
	Token   string `json:"token_hash"` // The hash of the token with which it has joined.
	// Servers begins with the one that the user has named. That entry has the user's address for it.
	Servers []Server `json:"servers"`
	// Route leads to the first of them. Release 0.4 ignores it, and saves none.
	Route Route `json:"route,omitzero"`

	dir        string
	isBorrowed bool     // Another process owns dir, so nothing is written there.
	standing   Standing // As the last server has said.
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
		return m, nil
	})
}

// SaveMember stores what a join token has yielded. It replaces what an earlier token of the same cluster has.
func SaveMember(stateDir, token string, g *Grant, r Route) (*Member, error) {
	m := &Member{Version: formatVersion, Token: hashOf(token), Servers: g.Servers, Route: r, dir: KeysIn(stateDir)}
	m.standing = g.Standing
	m.Pin, _ = PinIn(token) // It has verified the server.
	fill := func(dir string) error {
		if err := writeFiles(dir, map[string]string{keys.Node: g.NodeKey, caFile: g.Authority}); err != nil {
			return err
		}
		return writeFile(dir, clusterFile, encodeJSON(m)) // Last, because it says that the token need not be sent again.
	}
	if _, err := OpenMember(stateDir); err == nil {
		return m, fill(m.dir)
	}
	return m, createKeys(m.dir, fill)
}

// HasUsed reports whether the machine has joined with that token.
func (m *Member) HasUsed(token string) bool { return m.Token == hashOf(token) }

// Address returns the host:port of the server that the user has named.
func (m *Member) Address() string { return cmp.Or(m.Route.Addr, m.Servers[0].At(m.Servers[0].API)) }

// URLs returns the addresses of the cluster's NATS servers, or of the tunnels to them, with commas between them.
func (m *Member) URLs() string {
	var urls []string
	for _, route := range m.Tunnels() {
		urls = append(urls, route.URL)
	}
	if urls == nil {
		for _, s := range m.Servers {
			urls = append(urls, "tls://"+s.At(s.NATS))
		}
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
	c := m.Route.client(m.Pin)
	all = append(all, c.tunnel())
	if c.Addr != m.Servers[0].At(m.Servers[0].API) {
		return all
	}
	for _, s := range m.Servers[1:] {
		if s.HasOnePort {
			c.Addr = s.At(s.API)
			all = append(all, c.tunnel())
		}
	}
	return all
}

// Move makes the server at the first of addrs that answers the one that the user has named, if it belongs to the cluster.
// If that server refuses a key that another server knows, the machine keeps the server that it has.
func (m *Member) Move(ctx context.Context, addrs []string) error {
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
	if m.Route.IsTunneled {
		_ = m.moveTo(ctx, m.Route.client(m.Pin)) // Refresh says if the server is away.
	}
	return m.Refresh(ctx)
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
	return m.save(info.Servers, route)
}

// Refresh learns of new servers, and of the standing of the machine's key, from the first server that knows the key, or
// else from the first that answers. If none answers, it returns the error of the first.
func (m *Member) Refresh(ctx context.Context) (first error) {
	password, err := m.password()
	if err != nil {
		return err
	}
	var servers []Server
	hasAnswer := false
	for i, s := range m.Servers {
		info, err := m.clientOf(i).standing(ctx, password)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		// A server lacks a valid key if it was away when the machine joined, or if its disk is full.
		knowsKey := !info.Standing.IsUnknown
		if knowsKey || !hasAnswer {
			hasAnswer = true
			m.standing, servers = info.Standing, mergeServers(m.Servers[0], s, info.Servers)
		}
		if knowsKey {
			break
		}
	}
	if !hasAnswer {
		return first
	}
	return m.save(servers, m.Route)
}

// hasCode reports whether err is a problem with that code.
func hasCode(err error, code string) bool {
	p, ok := errors.AsType[*webcore.Problem](err)
	return ok && p.Code == code
}

// clientOf returns the client for the server with that index.
func (m *Member) clientOf(i int) Client {
	r := Route{Addr: m.Servers[i].At(m.Servers[i].API), IsProxied: m.Route.IsProxied}
	if i == 0 {
		r.Addr = m.Address()
	}
	return r.client(m.Pin)
}

// mergeServers returns the list that asked has sent, but with named first, and at the address that the user has given.
func mergeServers(named, asked Server, sent []Server) []Server {
	if asked == named {
		return sent
	}
	others := slices.DeleteFunc(sent, func(s Server) bool { return s.Name == named.Name })
	return append([]Server{named}, others...)
}

func (m *Member) save(servers []Server, r Route) error {
	if slices.Equal(servers, m.Servers) && r == m.Route {
		return nil
	}
	m.Servers, m.Route = servers, r
	if m.isBorrowed {
		return nil
	}
	return writeFile(m.dir, clusterFile, encodeJSON(m))
}
