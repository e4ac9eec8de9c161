package lease

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// A Lease is what one voter knows of a name.
type Lease struct {
	Name   string          `json:"name"`
	Holder identity.NodeID `json:"holder,omitzero" doc:"The node that has the name. It is absent if the name is free."`
	Fence  uint64          `json:"fence,omitempty" doc:"The fencing number of the holder's term."`
	Since  time.Time       `json:"since,omitzero" doc:"When this registrar granted the name."`
	Last   EndedTerm       `json:"last,omitzero" doc:"The previous term, if this registrar has seen its end."`
}

// An EndedTerm describes a term that is over.
type EndedTerm struct {
	Holder identity.NodeID `json:"holder"`
	Fence  uint64          `json:"fence"`
	At     time.Time       `json:"at" doc:"When the name became free."`
	Why    string          `json:"why" doc:"Only for admins, because it may be the error of the actor."`
}

// Lines returns who holds the name, and why the last holder lost it. The text may contain control characters.
func (l Lease) Lines() []string {
	const layout = "2006-01-02 15:04:05 MST"
	name := actorname.Shown(l.Name)
	lines := []string{fmt.Sprintf("no node holds the name %q", name)}
	if l.Fence != 0 {
		lines[0] = fmt.Sprintf("%s holds the name %q since %s, with fencing number %d", l.Holder.Name, name, l.Since.UTC().Format(layout), l.Fence)
	}
	if !l.Last.At.IsZero() {
		why := cmp.Or(actorname.InText(l.Last.Why), "only admins see why")
		lines = append(lines, fmt.Sprintf("%s lost it at %s: %s", l.Last.Holder.Name, l.Last.At.UTC().Format(layout), why))
	}
	return lines
}

// Leases returns what this voter knows of name, or of all names if that is empty. Other voters may know more. It
// returns the first limit of total leases, or all if limit is zero. The list is never nil.
func (s *Server) Leases(name string, limit int) (list []Lease, total int) {
	s.mu.Lock()
	list, total = s.voter.leases(name, limit)
	s.mu.Unlock()
	return first(list, limit), total
}

// List is [Server.Leases] in the form of [Shared.List]. It never fails.
func (s *Server) List(_ context.Context, name string, limit int) (list []Lease, total int, err error) {
	list, total = s.Leases(name, limit)
	return list, total, nil
}

// leases returns, in any order, at least the first limit of the leases that [Server.Leases] selects.
func (v *voter) leases(name string, limit int) (list []Lease, total int) {
	list, entries := []Lease{}, v.names
	if name != "" {
		entries = map[string]*entry{name: v.names[name]}
	}
	for _, e := range entries {
		if e == nil || e.owner == nil && e.Last.Why == "" {
			continue
		}
		// A short list must not sort all names, because votes wait meanwhile.
		if total++; limit > 0 && total > 2*limit && compareLeases(e.Lease, list[limit-1]) > 0 {
			continue
		}
		if list = append(list, e.Lease); len(list) == 2*limit {
			list = first(list, limit)
		}
	}
	return list, total
}

// first sorts list and returns its first limit leases, or all if limit is zero.
func first(list []Lease, limit int) []Lease {
	slices.SortFunc(list, compareLeases)
	return list[:min(len(list), cmp.Or(limit, len(list)))]
}

// compareLeases puts the few names of singletons before the many of entities, and held names before free ones.
func compareLeases(a, b Lease) int {
	rank := func(l Lease) (rank int) {
		if IsEntity(l.Name) {
			rank += 2
		}
		if l.Fence == 0 {
			rank++
		}
		return rank
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
}
