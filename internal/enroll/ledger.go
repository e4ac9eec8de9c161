package enroll

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// formatVersion is the version of ledger.json, machines.json and cluster.json.
const formatVersion = 1

const (
	// Limit (cluster): Tokens of `tandem token`: {}, with revoked ones and those that expired in the last
	// {keepExpired}. No further token is made.
	maxTokens = 50_000
	// keepExpired is how long the ledger keeps an expired token at least, so that its holder learns why it is refused.
	keepExpired = 30 * 24 * time.Hour
)

// A Ledger is what the servers of a cluster share. Each may change its own copy, and they merge their copies.
type Ledger struct {
	Version int      `json:"version"`
	Tokens  []Token  `json:"tokens"`  // Sorted by their hashes.
	Servers []Server `json:"servers"` // Sorted by their names.
	// Machines is sorted by their hashes. On disk, it is the [Roster].
	Machines []Machine `json:"machines,omitempty"`
	// Removals is sorted by the names of the servers.
	Removals []RemovedServer `json:"removals,omitempty"`
	// Owners lists those for which machines may work.
	Owners OwnerList `json:"owners,omitzero"`
	// Logins has the name of every login that the cluster has had, sorted. On disk, it is the file logins.
	Logins []string `json:"logins,omitempty"`
}

// A Server says where a server listens.
type Server struct {
	Name    string `json:"name"`
	Host    string `json:"host"`
	API     int    `json:"api"` // This and the next four are ports.
	Gateway int    `json:"gateway"`
	NATS    int    `json:"nats"`
	Route   int    `json:"route"` // For the NATS of other servers.
	Gossip  int    `json:"gossip"`
	IsGone  bool   `json:"gone,omitempty"` // It is off the list. If it starts again, it is back, unless it was removed.
	Serial  int64  `json:"serial"`         // It grows with each change.
	// HasOnePort says that its API is [PortAll].
	HasOnePort bool `json:"one_port,omitempty"`
	// ID tells the server from others that have had its name. A stored entry may lack it until its server starts.
	ID string `json:"id,omitempty"`
}

// Node returns the name of the node that has the gateway and the pools of s.
func (s Server) Node() string { return serverlist.NodeOf(s.Name) }

// At returns host:port for one of the ports of s.
func (s Server) At(port int) string { return net.JoinHostPort(s.Host, strconv.Itoa(port)) }

var hexHash = lazy.Regexp(`^[0-9a-f]{64}$`)

// check returns an error if l, which comes from a file or another server, cannot be used.
func (l *Ledger) check() error {
	if l.Version != formatVersion {
		return fmt.Errorf("it has version %d, and this release knows only %d", l.Version, formatVersion)
	}
	if slices.ContainsFunc(l.Tokens, func(t Token) bool { return !hexHash().MatchString(t.Hash) }) {
		return errors.New("a token has no hash")
	}
	return checkMachines(l.Machines)
}

// merge returns all that l or other has (E4), except for machines that expired long before now, and tokens that
// expired long before the newest one was made.
func (l *Ledger) merge(other *Ledger, now time.Time) Ledger {
	tokens := make(map[string]Token)
	all := slices.Concat(l.Tokens, other.Tokens)
	reached := now
	if len(l.Tokens) < maxTokens {
		reached = confirmedTime(all, now)
	}
	for _, t := range all { // The result must not depend on the order, even if stored copies of a token differ.
		t.MadeBy, t.RevokedBy = max(t.MadeBy, tokens[t.Hash].MadeBy), max(t.RevokedBy, tokens[t.Hash].RevokedBy)
		t.IsRevoked = t.IsRevoked || tokens[t.Hash].IsRevoked
		t.RemoveAfter = max(t.RemoveAfter, tokens[t.Hash].RemoveAfter)
		if !t.HasExpired(reached.Add(-keepExpired)) {
			tokens[t.Hash] = t
		}
	}
	removals := mergeRemovals(slices.Concat(l.Removals, other.Removals))
	machines := mergeMachines(slices.Concat(l.Machines, other.Machines))
	markEphemeral(machines, tokens)
	// Old expiries that only other has are not taken, or servers would hand them back and forth.
	var untold []Machine
	if len(l.Others("")) > 1 {
		untold = l.Machines
	}
	return Ledger{
		Version: formatVersion,
		Tokens:  slices.SortedFunc(maps.Values(tokens), func(a, b Token) int { return strings.Compare(a.Hash, b.Hash) }),
		Servers: newestServers(slices.Concat(l.Servers, other.Servers), removals),

		Machines: tidyEphemeral(machines, untold, now),
		Removals: removals,
		Owners:   l.Owners.mergedWith(other.Owners),
		Logins:   loginsOf(slices.Concat(l.Logins, other.Logins), all),
	}
}

// confirmedTime returns when the newest of tokens was made, up to now. Removing tokens by now alone would delete valid
// ones for good if the clock were far ahead for a moment.
func confirmedTime(tokens []Token, now time.Time) (latest time.Time) {
	for _, t := range tokens {
		if t.Created.After(latest) && !t.Created.After(now) {
			latest = t.Created
		}
	}
	return latest
}

// isNewer reports whether a replaces b, which has the same name. All servers break a tie in the same way.
func isNewer(a, b Server) bool {
	return cmp.Or(cmp.Compare(a.Serial, b.Serial), strings.Compare(a.ID, b.ID), strings.Compare(fmt.Sprint(a), fmt.Sprint(b))) > 0
}

// setServer makes s the entry with its name.
func (l *Ledger) setServer(s Server) {
	i := slices.IndexFunc(l.Servers, func(known Server) bool { return known.Name == s.Name })
	if i < 0 {
		l.Servers = append(l.Servers, s)
		return
	}
	s.Serial = l.Servers[i].Serial
	if s != l.Servers[i] {
		s.Serial++
		l.Servers[i] = s
	}
}

// forget takes the server with that name off the list, and reports whether the ledger has ever had it.
func (l *Ledger) forget(name string) bool {
	i := slices.IndexFunc(l.Servers, func(s Server) bool { return s.Name == name })
	if i >= 0 {
		l.setServer(l.Servers[i].gone())
	}
	return i >= 0
}

// Others returns the servers of the cluster that do not have that name.
func (l *Ledger) Others(name string) []Server {
	return slices.DeleteFunc(slices.Clone(l.Servers), func(s Server) bool { return s.Name == name || s.IsGone })
}

// The codes with which a server refuses a token.
const (
	CodeUnknown   = "token"
	CodeExpired   = "token-expired"
	CodeRevoked   = "token-revoked"
	CodeWrongKind = "token-kind"
)

// find returns the token with that text, or nil.
func (l *Ledger) find(text string) *Token {
	hash := hashOf(text) // Only hashes are compared, so the time reveals no token.
	for i := range l.Tokens {
		if l.Tokens[i].Hash == hash {
			return &l.Tokens[i]
		}
	}
	return nil
}

// refusal returns why the token with that text may not be used as that kind (E2, E3). code is "" if it may.
func (l *Ledger) refusal(text string, kind Kind, now time.Time) (code, why string) {
	switch t := l.find(text); {
	case t == nil:
		return CodeUnknown, "the server does not know this token"
	case t.IsRevoked:
		return CodeRevoked, "token " + t.ID() + " was revoked"
	case t.HasExpired(now):
		return CodeExpired, "token " + t.ID() + " expired at " + t.Expires.Format(time.RFC3339)
	case t.Kind != kind:
		return CodeWrongKind, fmt.Sprintf("token %s is a %s token, not a %s token", t.ID(), t.Kind, kind)
	}
	return "", ""
}

// revoke revokes the tokens that have which as their id, owner or text, and returns them.
func (l *Ledger) revoke(which, by string) (revoked []Token) {
	hash := hashOf(which)
	for i := range l.Tokens {
		t := &l.Tokens[i]
		isLoginOfOwner := t.Kind == Login && t.Owner == which
		if t.ID() == which || t.Hash == hash || isLoginOfOwner {
			t.revoke(by)
			revoked = append(revoked, *t)
		}
	}
	return revoked
}
