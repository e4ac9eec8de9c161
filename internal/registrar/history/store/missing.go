package store

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// maxMissing is how many lost entries are known by their ids. Further ones are only counted.
const maxMissing = 1 << 16

// A missingSet has the entries that were damaged or dropped, until they are written again (S16).
type missingSet struct {
	mu      sync.Mutex // Guards what follows.
	all     map[identity.UUID]absence
	further uint64    // How many did not fit into all.
	last    time.Time // When the last of these was added.
}

type absence struct {
	version   uint32
	since     time.Time
	isDamaged bool
}

// add records that a version of an entry is damaged or was dropped. A known id keeps its first time and its highest
// version. Beyond maxMissing ids, entries are only counted.
func (m *missingSet) add(id identity.UUID, version uint32, isDamaged bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a, isKnown := m.all[id]
	if !isKnown && len(m.all) == maxMissing {
		m.further, m.last = m.further+1, time.Now()
		return
	}
	if m.all == nil {
		m.all = make(map[identity.UUID]absence)
	}
	m.all[id] = absence{max(a.version, version), cmp.Or(a.since, time.Now()), a.isDamaged || isDamaged}
}

// written removes e from the set after a write, if e is intact and at least as new as the lost version. A copy from
// another registrar counts in any version, because nothing better exists.
func (m *missingSet) written(e *Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.all) == 0 || e.hasDamagedBody {
		return
	}
	// Only an entry that was read from a store has an age.
	if isCopy := e.Age > 0; isCopy || e.Version() >= m.all[e.ID()].version {
		delete(m.all, e.ID())
	}
}

// some returns at most limit of the ids for which is returns true, chosen at random.
func (m *missingSet) some(limit int, is func(absence) bool) (ids []identity.UUID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, a := range m.all {
		if len(ids) == limit {
			break
		}
		if is(a) {
			ids = append(ids, id)
		}
	}
	return ids
}

// has reports whether the entry with that id is known to be damaged or dropped.
func (m *missingSet) has(id identity.UUID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, has := m.all[id]
	return has
}

func (m *missingSet) count() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return uint64(len(m.all)) + m.further
}

// giveUp forgets what has been missing since before end, and returns the ids of the damaged entries among that.
func (m *missingSet) giveUp(end time.Time) (damaged []identity.UUID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Entries that did not fit into the set are only counted. They are forgotten together, once the last is old enough.
	if m.last.Before(end) {
		m.further = 0
	}
	maps.DeleteFunc(m.all, func(id identity.UUID, a absence) bool {
		if a.isDamaged && a.since.Before(end) {
			damaged = append(damaged, id)
		}
		return a.since.Before(end)
	})
	return damaged
}

// Missing returns the ids of some entries that are damaged or were dropped, at most limit. Writing their copies mends
// them.
func (s *Store) Missing(limit int) []identity.UUID {
	return s.missing.some(limit, func(absence) bool { return true })
}

// AddMissing notes entries that could not be copied, because they are damaged at their source.
func (s *Store) AddMissing(ids []identity.UUID) {
	for _, id := range ids {
		s.missing.add(id, 0, true)
	}
}

// giveUp removes the damaged entries that no copy from another registrar replaced within KeyAge, the lifetime of an
// idempotency key. Until then they block their keys, so that no work runs twice. An entry of which only the body is
// damaged loses just that.
func (s *Store) giveUp(f *file) error {
	ids := s.missing.giveUp(time.Now().Add(-KeyAge))
	if len(ids) == 0 {
		return nil
	}
	return f.update(func(t *txn) (err error) {
		for i := 0; i < len(ids) && err == nil; i++ {
			// load returns nil for an unreadable entry, which is then removed by its id alone.
			if e := t.load(ids[i], withBody); e == nil {
				err = t.remove(ids[i], nil)
			} else if e.hasDamagedBody {
				err = t.deleteBody(ids[i])
			}
		}
		// The reads above recorded the damage again, which would put the ids back into the missing set.
		t.damaged = nil
		return err
	})
}
