package store

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/journal"
)

// maxID is above every id.
var maxID = identity.UUID(bytes.Repeat([]byte{0xff}, len(identity.UUID{})))

// A seeker returns the newest id of a set that is older than before, and false if there is none.
type seeker func(before identity.UUID) (identity.UUID, bool)

// seeker returns a function that steps through the ids indexed under a keyword, from new to old.
func (t *txn) seeker(of keyword) seeker {
	// Without a file, the set is empty.
	if t.Tx == nil {
		return anyOf()
	}
	rowBefore := t.rowsOf(of)
	return func(before identity.UUID) (identity.UUID, bool) {
		if id := rowBefore(before); id != nil {
			return identity.UUID(id), true
		}
		return identity.UUID{}, false
	}
}

// rowsOf returns a function that finds the last row of a keyword before an id, and returns what follows the keyword, or
// nil. bbolt seeks only forward, so it seeks the bound and goes back by one row.
func (t *txn) rowsOf(of keyword) func(before identity.UUID) []byte {
	c := t.index(of).Cursor()
	return func(before identity.UUID) []byte {
		k, _ := c.Seek(indexRow(of, before))
		if k == nil {
			k, _ = c.Last()
		} else {
			k, _ = c.Prev()
		}
		if rest, ok := bytes.CutPrefix(k, []byte(of)); ok {
			return rest
		}
		return nil
	}
}

// among sorts ids in place, and returns a seeker over them: a function that returns the newest id older than its
// argument, or false if there is none.
func among(ids []identity.UUID) seeker {
	slices.SortFunc(ids, func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
	return func(before identity.UUID) (identity.UUID, bool) {
		if n := sort.Search(len(ids), func(i int) bool { return !isOlder(ids[i], before) }); n > 0 {
			return ids[n-1], true
		}
		return identity.UUID{}, false
	}
}

// anyOf returns the seeker for the union of sets. A seeker returns the newest id of its set that is older than before.
// Each set's answer is cached until before reaches it, so before must never rise from one call to the next.
func anyOf(sets ...seeker) seeker {
	next := slices.Repeat([]identity.UUID{maxID}, len(sets)) // The last answer of each set; zero after its end.
	return func(before identity.UUID) (best identity.UUID, ok bool) {
		for i, seek := range sets {
			if !isOlder(next[i], before) {
				next[i], _ = seek(before)
			}
			if isOlder(best, next[i]) {
				best, ok = next[i], true
			}
		}
		return best, ok
	}
}

// allOf returns the seeker for the intersection of sets. Each set skips to the candidate of the one before it, so the
// smallest set determines the cost. A seeker returns the newest id of its set that is older than before.
func allOf(sets ...seeker) seeker {
	return func(before identity.UUID) (candidate identity.UUID, ok bool) {
		for i, agreed := 0, 0; agreed < len(sets); i = (i + 1) % len(sets) {
			id, ok := sets[i](before)
			if !ok {
				return id, false
			}
			if id != candidate {
				candidate = id
				// The bound is exclusive, and the other sets must be able to return id itself.
				before = successor(id)
				agreed = 0
			}
			agreed++
		}
		return candidate, true
	}
}

// successor returns the lowest id above id.
func successor(id identity.UUID) identity.UUID {
	for i := len(id) - 1; i >= 0; i-- {
		if id[i]++; id[i] != 0 {
			break
		}
	}
	return id
}

// A search says which entries to read.
type search struct {
	in       func(*txn) seeker // The candidates in the file.
	from, to identity.UUID     // Their range, without to. If to is zero, the range has no end.
	is       func(*Entry) bool // Checks each candidate.
	limit    int
}

// find returns the newest entries of a search, without the bodies of records, and whether there are more. It merges the
// file with the entries that still wait in memory, so readers see a write at once.
func (s *Store) find(q search) (found []*Entry, more bool) {
	waiting := s.unwritten()
	ids := slices.DeleteFunc(slices.Collect(maps.Keys(waiting)), func(id identity.UUID) bool { return !q.is(waiting[id]) })
	s.file.Load().view(func(t *txn) {
		// view calls this function again if the file fails.
		found, more = nil, false
		// q.in yields the candidates from the file's indexes. They are visited from q.to (zero for no bound) down to
		// q.from.
		seek := anyOf(among(ids), q.in(t))
		for id, ok := seek(cmp.Or(q.to, maxID)); ok && !isOlder(id, q.from); id, ok = seek(id) {
			if e := Merge(t.get(id, headOnly), waiting[id].withoutBody()); e != nil && q.is(e) {
				if more = len(found) == q.limit; more {
					return
				}
				found = append(found, e)
			}
		}
	})
	return found, more
}

// unwritten returns the entries that wait in memory to be written, with all writes for one id merged. Call it before
// reading the file, so that an entry which is written in between is not missed.
func (s *Store) unwritten() map[identity.UUID]*Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting := make(map[identity.UUID]*Entry)
	for id, w := range s.unwrittenByID {
		waiting[id] = w.merged
	}
	return waiting
}

// inMemory returns the entry with that id if it still waits to be written, or nil. Call it before reading the file, so
// that an entry which is written in between is not missed.
func (s *Store) inMemory(id identity.UUID) *Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unwrittenByID[id].merged
}

// Get returns the entry with that id, with all of its record, or nil.
func (s *Store) Get(id identity.UUID) *Entry { return s.get(id, withBody) }

// Head returns the entry with that id, or nil. A run comes without its arguments, result and output.
func (s *Store) Head(id identity.UUID) *Entry { return s.get(id, headOnly).withoutBody() }

func (s *Store) get(id identity.UUID, whole bool) (e *Entry) {
	waiting := s.inMemory(id)
	s.file.Load().view(func(t *txn) { e = Merge(t.get(id, whole), waiting) })
	return e
}

// withoutBody returns a copy of the run e without its arguments, result, details and output. Other entries, and nil,
// are returned as they are.
func (e *Entry) withoutBody() *Entry {
	if e == nil || e.Record == nil {
		return e
	}
	head, r := *e, *e.Record
	body{}.putInto(&r)
	head.Record = &r
	return &head
}

// maxMatches limits the entries that are read for the end of an id.
const maxMatches = 4096

// ending returns the candidates whose ids end with the digits of id. The index has the last four bytes of each id in
// reverse, so a shorter suffix takes a scan by prefix. A short suffix may match many ids, so that scan stops after
// maxMatches.
func (t *txn) ending(id string) seeker {
	switch prefix, ok := endPrefix(id); {
	// The text is not the end of an id, so the set is empty.
	case !ok:
		return anyOf()
	// All four bytes are given, so prefix is a whole keyword.
	case len(prefix) == len(endKeyword(maxID)):
		return t.seeker(prefix)
	default:
		return t.startingWith(prefix, maxMatches)
	}
}

// startingWith collects at most limit ids from the index rows that start with prefix. It returns a function that steps
// through them from new to old.
func (t *txn) startingWith(prefix keyword, limit int) seeker {
	var ids []identity.UUID
	c := t.index(prefix).Cursor()
	for k, _ := c.Seek([]byte(prefix)); bytes.HasPrefix(k, []byte(prefix)) && len(ids) < limit; k, _ = c.Next() {
		// Each index row ends with the id of its entry.
		ids = append(ids, identity.UUID(k[len(k)-len(maxID):]))
	}
	return among(ids)
}

// Runs returns the newest runs for which selects is true, at most q.Limit, and whether there are more. It reads only
// the candidates for q, of which selects must apply all filters. A run that is open on a node is a candidate for
// the state unknown.
func (s *Store) Runs(q journal.RunQuery, selects func(*Entry) bool) (found []*Entry, more bool) {
	return s.RunsOfTrees(nil, q, selects)
}

// RunsOfTrees returns the newest runs for which selects is true, at most q.Limit, and whether there are more. q and
// roots only narrow the candidates, the latter to these runs and their descendants. selects must apply all filters
// itself, because the indexes use short hashes, and entries in memory are not indexed. q.Before is a sort key.
func (s *Store) RunsOfTrees(roots []identity.UUID, q journal.RunQuery, selects func(*Entry) bool) (found []*Entry, more bool) {
	// Sort keys begin with their time, so q.Until is another upper bound, rounded up to a millisecond. The lower of the
	// two applies.
	from, to := FirstID(q.Since), cmp.Or(q.Before, maxID)
	if until := FirstID(q.Until.Add(time.Millisecond)); !q.Until.IsZero() && isOlder(until, to) {
		to = successor(until)
	}
	waiting := s.unwritten()
	maps.DeleteFunc(waiting, func(id identity.UUID, e *Entry) bool {
		isAboutRun := e.Record != nil || e.IsWithdrawal()
		return !isAboutRun || q.ID != "" && !idtext.EndsWith(id, q.ID)
	})
	s.file.Load().view(func(t *txn) {
		// view calls this function again if the file fails.
		found, more = nil, false
		x, inMemory := t.runIndex(), make(map[identity.UUID]*Entry, len(waiting))
		for id, e := range waiting {
			inMemory[cmp.Or(e.SortID, t.sortKeyOf(id))] = e
		}
		seek := anyOf(among(slices.Collect(maps.Keys(inMemory))), x.runs(&q, roots...))
		for key, ok := seek(to); ok && !isOlder(key, from); key, ok = seek(key) {
			e := inMemory[key]
			if e != nil {
				e = Merge(t.get(e.ID(), headOnly), e.withoutBody())
			} else if waiting[key] == nil {
				e = x.read(key)
			}
			if e == nil || e.Record == nil || !selects(e) {
				continue
			}
			if more = len(found) == q.Limit; more {
				return
			}
			found = append(found, e)
		}
	})
	return found, more
}

// runs returns the keys of the runs that may match q, judged only by those of its filters that have an index. If there
// are roots, only these runs and their descendants count. An unfinished run is shown as unknown while its node is
// silent. The index cannot tell that, so a query for that state includes all unfinished runs on nodes. Without another
// filter, the index of states serves to list all runs.
func (x runIndex) runs(q *journal.RunQuery, roots ...identity.UUID) seeker {
	// All ids of version 1 from one machine have the same end, so a whole id must not depend on that index.
	if whole := new(identity.UUID); whole.UnmarshalText([]byte(idtext.Digits(q.ID))) == nil {
		return x.sorted(among([]identity.UUID{*whole}))
	}
	// q.ID has the last digits of an id. So few runs match these that no other index is needed.
	if q.ID != "" {
		return x.sorted(x.ending(q.ID))
	}
	states := journal.RunStates
	if q.States != "" {
		states = strings.Split(q.States, ",")
	}
	var inState []seeker
	for _, state := range journal.RunStates {
		// With q.Active, only the states of runs that are not over count.
		isOpen := state == journal.RunQueued || state == journal.RunRunning
		switch mayBeUnknown := slices.Contains(states, journal.RunUnknown); {
		case slices.Contains(states, state) && (isOpen || !q.Active), state == journal.RunRunning && mayBeUnknown:
			inState = append(inState, x.listed(hashedKeyword(byState, state)))
		case state == journal.RunQueued && mayBeUnknown:
			// Only a queued run that a node has can be unknown. The index by node omits those that wait at the
			// registrars, so all of its rows are read.
			inState = append(inState, x.sorted(x.startingWith(byNode, math.MaxInt)))
		}
	}
	var sets []seeker
	if q.By != "" {
		// A run of alice/bob is indexed under both alice and alice/bob. The last keyword is the most specific.
		owners := ownerKeywords(q.By)
		sets = append(sets, x.listed(owners[len(owners)-1]))
	}
	if q.Label != "" {
		sets = append(sets, x.listed(hashedKeyword(byLabel, q.Label)))
	}
	if q.Batch != (identity.UUID{}) {
		sets = append(sets, x.listed(hashedKeyword(byBatch, string(q.Batch[:]))))
	}
	if q.Tree != (identity.UUID{}) {
		sets = append(sets, x.trees(q.Tree))
	}
	if len(roots) > 0 {
		sets = append(sets, x.trees(roots...))
	}
	if len(sets) == 0 || q.States != "" || q.Active {
		sets = append(sets, anyOf(inState...))
	}
	return allOf(sets...)
}

// trees returns the candidates for roots and their descendants. Runs are indexed only under their ancestors, so the
// roots themselves are added. They are cloned because among sorts them.
func (x runIndex) trees(roots ...identity.UUID) seeker {
	sets := []seeker{x.sorted(among(slices.Clone(roots)))}
	for _, root := range roots {
		sets = append(sets, x.listed(hashedKeyword(byTree, string(root[:]))))
	}
	return anyOf(sets...)
}

// Events returns the newest events that help to explain an id, or the end of one; at most limit. For the id
// of a list of cancels, it also returns the summaries.
func (s *Store) Events(id string, limit int) []*Entry {
	found, _ := s.find(search{in: func(t *txn) seeker { return t.ending(id) }, limit: limit, is: Explains(id)})
	return found
}

// Explains returns a function that reports whether an entry is an event about id, which may be just the end of an id.
// An event is about its context, cancel, trace and actor. The summary of a cancel counts as one about its list.
func Explains(id string) func(*Entry) bool {
	d := idtext.Digits(id)
	return func(e *Entry) bool {
		return slices.ContainsFunc(e.Subjects(), func(of [16]byte) bool { return idtext.EndsWith(of, d) })
	}
}
