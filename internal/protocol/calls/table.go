package calls

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	// Limit (history): Pairs of caller and function that a node counts within {period}: {} for an actor's name, and
	// {maxRows} in all. Further callers count as others, and the actor's page says if calls are missing.
	maxRowsOfActor = 128
	maxRows        = 2048
	period         = 12 * time.Hour
)

// A Row counts the ended calls of one caller to one endpoint. A row without a Caller has those that found no room.
type Row struct {
	Caller   string `json:"caller" cbor:"1,keyasint,omitempty"`
	Endpoint string `json:"endpoint" cbor:"2,keyasint,omitempty"`
	Calls    uint64 `json:"calls" cbor:"3,keyasint,omitempty"`
	Failed   uint64 `json:"failed" cbor:"4,keyasint,omitempty"`
}

// Counts is what one node has counted for the actors of one name. The same pair may have two rows.
type Counts struct {
	Rows      []Row `cbor:"1,keyasint,omitempty"`
	IsPartial bool  `cbor:"2,keyasint,omitempty"` // The table was full, so calls may be missing.
}

// A Table counts the work of all actors of a node, be they pools or Go code: by function, and by caller. It has the
// callers of the current period and of the one before. The entities of a kind count as one actor, and so do the callers
// with one owner. The zero value is ready. A Table is not safe for concurrent use.
type Table struct {
	began             time.Time
	current, previous generation
	ends              endTable
	// recent spares most calls the hashing of their names, which would show in the rate of calls within a node.
	recent [256]cachedRow
}

type cachedRow struct {
	key
	row      *Row         // nil if it has found no room.
	function *work.Counts // nil if such calls are not counted.
}

type key struct{ actor, caller, endpoint string }

// A generation has the counts of one period.
type generation struct {
	rows      map[key]*Row
	sizes     map[string]int // How many rows each actor has.
	isPartial bool
}

// Add counts ended calls, of which some have failed. It returns the counts of their function, to which the caller may add
// times at once. It ignores internal endpoints, and returns nil for them.
func (t *Table) Add(actor, caller *identity.ActorID, endpoint string, calls, failed uint64) *work.Counts {
	c := &t.recent[(uint(actor.UUID[15]^caller.UUID[15])+uint(len(endpoint)))%uint(len(t.recent))]
	if c.actor != actor.Name || c.caller != caller.Name || c.endpoint != endpoint {
		k := key{actorname.Queue(actor.Name), actorname.Queue(spread.OwnerOf(caller.Name)), endpoint}
		if c.key != k { // The cache has no keys of entities, because they would displace each other.
			*c = t.lookUp(k)
		}
	}
	if c.row != nil {
		c.row.Calls += calls
		c.row.Failed += failed
	}
	if c.function != nil {
		c.function.Ended += int64(calls)
		c.function.Failed += int64(failed)
	}
	return c.function
}

// lookUp returns where the calls of k count.
func (t *Table) lookUp(k key) cachedRow {
	if IsInternal(k.actor, k.endpoint) {
		return cachedRow{key: k}
	}
	return cachedRow{k, t.current.row(k), t.ends.countsOf(k.actor, spread.Function(k.endpoint))}
}

// row returns the row in which the calls of k count, or nil.
func (g *generation) row(k key) *Row {
	if r := g.rows[k]; r != nil {
		return r
	}
	if g.rows == nil {
		g.rows, g.sizes = make(map[key]*Row), make(map[string]int)
	}
	if g.sizes[k.actor] >= maxRowsOfActor {
		k = key{actor: k.actor}
	}
	if r := g.rows[k]; r != nil {
		return r
	}
	if len(g.rows) >= maxRows {
		g.isPartial = true
		return nil
	}
	g.rows[k] = &Row{Caller: k.caller, Endpoint: k.endpoint}
	g.sizes[k.actor]++
	return g.rows[k]
}

// Tick forgets idle names, and begins a new period if one is due. That makes room for new names.
func (t *Table) Tick(now time.Time) {
	if t.ends.sweep(now) {
		clear(t.recent[:])
	}
	if t.began.IsZero() {
		t.began = now
	} else if now.Sub(t.began) >= period {
		*t = Table{began: now, previous: t.current, ends: t.ends}
	}
}

// Of returns a copy of the counts of the actors with that name, which is "entity:KIND" for entities.
func (t *Table) Of(actor string) *Counts {
	counts := &Counts{IsPartial: t.previous.isPartial || t.current.isPartial}
	for _, g := range []*generation{&t.previous, &t.current} {
		for k, r := range g.rows {
			if k.actor == actor {
				counts.Rows = append(counts.Rows, *r)
			}
		}
	}
	return counts
}
