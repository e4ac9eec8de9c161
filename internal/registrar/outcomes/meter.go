// Package outcomes counts ended runs for the metrics of a registrar, and finds the functions that keep failing.
//
// The store reports each end to one registrar, so the counts of all registrars add up. They are in memory. But a
// nightly job fails across restarts, so the registrars merge the latest failures of each function into a note of the
// store: streaks.go has the rules, and share.go the I/O.
package outcomes

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// Limit (cluster): Pairs of a function and a machine in the metrics of a registrar: {}. Further machines count as
	// `_OTHER`, and beyond {maxRows} pairs, so do further functions.
	maxNamedRows = 2000
	maxRows      = 2500
	// Limit (cluster): Time without a run after which such a pair leaves the metrics: {}, or {crowdedAge} at the limit of
	// pairs. Its counts then start anew.
	idleAge    = 26 * time.Hour
	crowdedAge = 15 * time.Minute
	// Limit (cluster): Time after its last run for which the metrics of a server name a removed machine or a past pod: {}.
	// An ephemeral machine goes when it expires, but no counts go before they are scraped.
	goneAge = 2 * time.Minute

	maxLabel = 255 // Bytes.
	other    = "_OTHER"
)

// States are the outcomes of runs, in the order of [Counts].
var States = [...]string{journal.RunOK, journal.RunFailed, journal.RunDeadline, journal.RunLost, journal.RunCanceled}

// Counts has the number of runs for each of [States].
type Counts [len(States)]uint64

// A Function is an endpoint of a pool, an actor or a kind of entities.
type Function struct {
	Pool string `cbor:"1,keyasint"`
	Name string `cbor:"2,keyasint"`
}

// A Key says where runs have ended. Machine is empty for those that have ended in the queue.
type Key struct {
	Function
	Machine string
}

type row struct {
	counts     Counts
	last       time.Time
	isRead     bool // A scrape has got these counts.
	hasExpired bool // Its machine was ephemeral, and has expired since.
}

// A Meter counts the ends that one registrar stores. It is safe for concurrent use.
type Meter struct {
	mu       sync.Mutex // Guards what follows.
	rows     map[Key]*row
	pruned   time.Time
	recent   streaks // What this registrar has seen lately.
	lastTime int64   // Of the latest end, in Unix nanoseconds.
	shared   int64   // The store has the ends up to that time.
}

// NewMeter returns a meter that has counted nothing.
func NewMeter() *Meter { return &Meter{rows: make(map[Key]*row), recent: make(streaks)} }

// Label returns text as a short and printable value of a label. Different texts may give the same one.
func Label(text string) string {
	return strings.Map(func(r rune) rune {
		if r == unicode.ReplacementChar || !unicode.IsGraphic(r) {
			return '?'
		}
		return r
	}, text[:min(len(text), maxLabel)])
}

// Count counts the ended run r. It does no I/O.
func (m *Meter) Count(r *journal.Run) {
	state := slices.Index(States[:], r.State)
	if state < 0 {
		return
	}
	f := Function{Label(actorname.Queue(r.Actor.Name)), Label(r.Endpoint)}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.prune(now)
	counted := m.rowFor(Key{f, Label(cmp.Or(r.Actor.Node.Name, r.Node.Name))})
	counted.counts[state]++
	*counted = row{counts: counted.counts, last: now}

	// A schedule reports its own failures, and stops when it is paused or removed.
	isOK := r.State == journal.RunOK
	if !isOK && (r.State == journal.RunCanceled || r.Schedule != "") {
		return
	}
	// Times tell ends apart, also with a coarse clock. A clock that was set back is followed.
	if m.lastTime++; m.lastTime < now.UnixNano() || m.lastTime > now.Add(maxSkew).UnixNano() {
		m.lastTime = now.UnixNano()
	}
	m.recent.add(f, m.lastTime, isOK)
}

// rowFor returns the row of key, or a shared one if there is no room. m.mu is held.
func (m *Meter) rowFor(key Key) *row {
	if r := m.rows[key]; r != nil {
		return r
	}
	if len(m.rows) >= maxNamedRows {
		key.Machine = other
	}
	if len(m.rows) >= maxRows && m.rows[key] == nil {
		key.Function = Function{other, other}
	}
	if m.rows[key] == nil {
		m.rows[key] = new(row)
	}
	return m.rows[key]
}

// prune drops idle rows once a minute, so that the names of past pods leave room for new ones. m.mu is held.
func (m *Meter) prune(now time.Time) {
	if now.Sub(m.pruned) < time.Minute {
		return
	}
	m.pruned = now
	age := idleAge
	if len(m.rows) >= maxNamedRows {
		age = crowdedAge
	}
	maps.DeleteFunc(m.rows, func(_ Key, r *row) bool { return now.Sub(r.last) > age })
}

// Counts returns the runs that this registrar has counted.
func (m *Meter) Counts() map[Key]Counts {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.prune(time.Now())
	all := make(map[Key]Counts, len(m.rows))
	for key, r := range m.rows {
		all[key], r.isRead = r.counts, true
	}
	return all
}

// Retain drops the rows of the machines that are not among names, once their last counts have been read.
func (m *Meter) Retain(names map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.rows, func(key Key, r *row) bool {
		isGone := key.Machine != "" && key.Machine != other && !names[key.Machine]
		isDue := r.hasExpired || time.Since(r.last) > goneAge
		return isGone && r.isRead && isDue
	})
}

// Expire lets [Meter.Retain] drop the rows of these ephemeral machines without a delay. They have already been gone for
// as long as their operator wants them kept.
func (m *Meter) Expire(names map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, r := range m.rows {
		r.hasExpired = r.hasExpired || names[key.Machine]
	}
}
