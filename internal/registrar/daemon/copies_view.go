package daemon

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// This file decides what a stateless copy concludes from the table of copies. It has no clock, lock or I/O.
//
// The name of each rule's test has its number.
//
//	S1  A copy is on the list while it renews its row, and after that while gossip finds it alive.
//	S2  A row from another start of PostgreSQL counts only once it is renewed, because it may be from a backup.
//	S3  A copy that has not read the table for a while first gives the others time to renew their rows.
//	S4  A new copy gossips only once it is admitted: another has reached it, or none is there to try.
//	S5  It fails if all have missed it that renew their rows, and are admitted or older. An admitted one never fails.
//	S6  A row is removed when it is stale, gossip misses its copy, and no run of that is open.
//
// No verdict on a run or a lease follows from the table, because a copy that does not renew its row may still work.

const (
	renewCopyEvery = time.Second
	// freshFor is how long after its last renewal a copy is worth waiting for.
	freshFor = 2500 * time.Millisecond
	// Limit (failures): Time after which a copy without state leaves the list of servers, if neither the database nor
	// another copy hears from it: {}. It is back at once if it wakes up.
	listedFor = 5 * time.Second
	// staleAfter is the age from which a row may be removed.
	staleAfter = 15 * time.Second
)

// A copyRecord is what a copy says about itself in its row.
type copyRecord struct {
	ID     identity.UUID `json:"id"`  // Of its registrar.
	API    string        `json:"api"` // This and the next two are host:port.
	Gossip string        `json:"gossip"`
	Route  string        `json:"route"`

	IsAdmitted bool `json:"admitted,omitempty"`
	Works      bool `json:"works,omitempty"`
	// Server and Node are zero until its node runs.
	Server enroll.Server `json:"server,omitzero"`
	Node   identity.UUID `json:"node,omitzero"`
	// Probes has "" for each new copy that it has reached, and the reason for each that it has missed.
	Probes map[identity.UUID]string `json:"probes,omitempty"`
}

// A seenCopy is the row of another copy.
type seenCopy struct {
	copyRecord

	name string
}

// A copyView is what a copy knows of the others. Its zero value has not read the table. It is never modified.
type copyView struct {
	readAt     time.Time
	reads      int
	graceUntil time.Time

	listed []seenCopy // Sorted by their names.
	fresh  []seenCopy // Also those that are not admitted.
	stale  []seenCopy
}

// next returns the view after a read of the table. alive has the registrars that gossip finds alive.
func (v copyView) next(now time.Time, rows []postgres.CopyRow, alive map[identity.UUID]bool) copyView {
	next := copyView{readAt: now, reads: v.reads + 1, graceUntil: v.graceUntil}
	if v.reads > 0 && now.Sub(v.readAt) > freshFor {
		next.graceUntil = now.Add(listedFor)
	}
	isInGrace := now.Before(next.graceUntil)
	listed := make(map[string]seenCopy)
	for _, c := range v.listed {
		if isInGrace || alive[c.ID] {
			listed[c.name] = c
		}
	}
	for _, row := range rows {
		c := seenCopy{name: row.Name}
		isValid := json.Unmarshal(row.Data, &c.copyRecord) == nil && !row.IsInherited
		if isValid && row.Age < freshFor {
			next.fresh = append(next.fresh, c)
		}
		if isValid && row.Age < listedFor && c.IsAdmitted {
			listed[c.name] = c
		}
		if row.Age >= staleAfter && !isInGrace && !alive[c.ID] {
			next.stale = append(next.stale, c)
		}
	}
	next.listed = slices.SortedFunc(maps.Values(listed), func(a, b seenCopy) int { return strings.Compare(a.name, b.name) })
	return next
}

// unread returns the view after a read has failed. The list stays, because the others may be as well as before.
func (v copyView) unread() copyView {
	v.fresh, v.stale = nil, nil
	return v
}

// admission says whether the copy with the id self is admitted, or why it never will be. It follows a read that has
// worked. Of two copies that write their rows at once, both may miss the other in their first read, but not in their
// second.
func (v copyView) admission(self identity.UUID) (isAdmitted bool, _ error) {
	var miss error
	isPending := v.reads < 2
	for _, c := range v.fresh {
		why, hasTried := c.Probes[self]
		if hasTried && why == "" {
			return true, nil
		}
		if isYounger := bytes.Compare(c.ID[:], self[:]) > 0; isYounger && !c.IsAdmitted { // Ids begin with the time.
			continue
		}
		isPending = isPending || !hasTried
		miss = fmt.Errorf("the other copies cannot reach this one; %s says: %s", c.name, why)
	}
	if isPending {
		return false, nil
	}
	return miss == nil, miss
}

// firstUnmet returns the name of an admitted copy that is worth waiting for and not among linked, or "".
func (v copyView) firstUnmet(linked []identity.UUID) string {
	for _, c := range v.fresh {
		if c.IsAdmitted && !slices.Contains(linked, c.ID) {
			return c.name
		}
	}
	return ""
}

// otherWorks reports whether another copy says that it serves.
func (v copyView) otherWorks() bool {
	return slices.ContainsFunc(v.fresh, func(c seenCopy) bool { return c.Works })
}

// list returns the list of the copy called self. It has no seeds before that is admitted.
func (v copyView) list(self string, isAdmitted bool) serverlist.List {
	list := serverlist.List{Names: []string{self}, Size: 1, IsOpen: true}
	for _, c := range v.listed {
		list.Names = append(list.Names, c.name)
		if isAdmitted {
			list.Seeds = append(list.Seeds, c.Gossip)
		}
	}
	slices.Sort(list.Names)
	return list
}

// servers returns the listed copies whose nodes run.
func (v copyView) servers() (all []enroll.Server) {
	for _, c := range v.listed {
		if c.Server.Name != "" {
			all = append(all, c.Server)
		}
	}
	return all
}
