package enroll

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/keys"
)

// A Member is what a machine that has joined remembers of its cluster.
type Member struct {
	Version int    `json:"version"`
	Pin     Pin    `json:"pin"`
	Token   string `json:"token_hash"` // The hash of the token with which it has joined.
	// Servers begins with the one that the user has named. That entry has the user's address for it.
	Servers []Server `json:"servers"`

	dir string
}

// OpenMember returns what the machine with that state directory remembers. The error matches [ErrNoState] if it has
// not joined.
func OpenMember(stateDir string) (*Member, error) {
	m := &Member{dir: KeysIn(stateDir)}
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
func SaveMember(stateDir, token string, g *Grant) (*Member, error) {
	m := &Member{Version: formatVersion, Token: hashOf(token), Servers: g.Servers, dir: KeysIn(stateDir)}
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

// URLs returns the addresses of the cluster's NATS servers, with commas between them.
func (m *Member) URLs() string {
	urls := make([]string, len(m.Servers))
	for i, s := range m.Servers {
		urls[i] = "tls://" + s.At(s.NATS)
	}
	return strings.Join(urls, ",")
}

// Move makes the server at addr the one that the user has named, if it belongs to the cluster. For a new name, that
// server needs a certificate.
func (m *Member) Move(ctx context.Context, addr string) error {
	c := Client{Addr: addr, Pin: m.Pin}
	info, err := c.awaitInfo(ctx)
	if err != nil {
		return err
	}
	if info.Servers[0].Host != m.Servers[0].Host {
		ring, err := keys.OpenKeyring(m.dir, keys.Node)
		if err != nil {
			return err
		}
		if _, err := c.Enroll(ctx, member, passwordsOf(ring)[0]); err != nil {
			return err
		}
	}
	return m.save(info.Servers)
}

// Refresh learns of new servers from the first one that answers. Otherwise it returns the error of the first.
func (m *Member) Refresh(ctx context.Context) (first error) {
	for _, s := range m.Servers {
		info, err := Client{Addr: s.At(s.API), Pin: m.Pin}.Info(ctx)
		if err == nil {
			return m.save(mergeServers(m.Servers[0], s, info.Servers))
		}
		if first == nil {
			first = err
		}
	}
	return first
}

// mergeServers returns the list that asked has sent, but with named first, and at the address that the user has given.
func mergeServers(named, asked Server, sent []Server) []Server {
	if asked == named {
		return sent
	}
	others := slices.DeleteFunc(sent, func(s Server) bool { return s.Name == named.Name })
	return append([]Server{named}, others...)
}

func (m *Member) save(servers []Server) error {
	if slices.Equal(servers, m.Servers) {
		return nil
	}
	m.Servers = servers
	return writeFile(m.dir, clusterFile, encodeJSON(m))
}
