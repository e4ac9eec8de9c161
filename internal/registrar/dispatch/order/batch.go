package order

import (
	"math"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A BatchKey names the runs of one owner in a batch. Clients choose the id, so it must give no power over others.
type BatchKey struct {
	ID    identity.UUID
	Owner string
}

// A Setting is what has been said about a batch after its runs were added.
type Setting struct {
	Limit  *int // Zero means none. If nil, the newest run with an AtOnce sets it.
	Paused bool
}

// A batch has runs that wait or work.
type batch struct {
	key     BatchKey
	setting Setting
	atOnce  int
	newest  identity.UUID // The run that has set atOnce.
	lanes   map[*lane]bool
	working int
	exempt  int  // How many of these do not count for the limit.
	hadRoom bool // It had room when its lanes were last reindexed.

	opened time.Time // When its pause or its limit last stopped holding up its runs.
}

// limit returns how many runs of b may run at once, or zero for no limit. An explicit setting overrides the limit that
// came with the runs.
func (b *batch) limit() int {
	if b.setting.Limit != nil {
		return *b.setting.Limit
	}
	return b.atOnce
}

// room returns how many more runs of b may start now. Exempt runs, whose nodes have long been silent, do not count
// against the limit. A limit of zero means no limit.
func (b *batch) room() int {
	switch {
	case b.setting.Paused:
		return 0
	case b.limit() == 0:
		return math.MaxInt
	}
	return max(0, b.limit()-b.working+b.exempt)
}

// batchOf returns the batch of the runs of kind k, creating it if necessary, or nil if they are in no batch. Clients
// choose batch ids, so each owner has a separate batch for an id. A pause or a limit that was set earlier applies at
// once.
func (m *Machine) batchOf(k Kind) *batch {
	if k.Batch == (identity.UUID{}) {
		return nil
	}
	key := BatchKey{k.Batch, k.Owner()}
	if m.batches[key] == nil {
		b := &batch{key: key, setting: m.settings[key], lanes: make(map[*lane]bool)}
		// hadRoom records whether runs of the batch may start, so that reindexBatch notices when that changes.
		b.hadRoom = b.room() > 0
		m.batches[key] = b
		m.batchesWithID[key.ID]++
	}
	return m.batches[key]
}

// reindexBatch must follow each change to the counts or settings of b. If b switched between having room and being
// blocked, its lanes enter or leave the heaps of startable runs. A batch without runs is forgotten, unless a nested
// call already did that. A lane is a list of waiting runs that differ only in their ids.
func (m *Machine) reindexBatch(b *batch) {
	if isOpen := b.room() > 0; isOpen != b.hadRoom {
		b.hadRoom = isOpen
		if isOpen {
			b.opened = m.now
		}
		for l := range b.lanes {
			// An empty lane is just getting its first run, and reindexing would delete it.
			if l.len() > 0 {
				m.reindexLane(l)
			}
		}
	}
	if len(b.lanes) == 0 && b.working == 0 && m.batches[b.key] == b {
		delete(m.batches, b.key)
		if m.batchesWithID[b.key.ID]--; m.batchesWithID[b.key.ID] == 0 {
			delete(m.batchesWithID, b.key.ID)
		}
	}
}

// Set pauses a batch or sets its limit, which may block or unblock its waiting runs. The setting also applies to runs
// that are added later. The zero Setting removes it.
func (m *Machine) Set(key BatchKey, s Setting) {
	m.settings[key] = s
	if s == (Setting{}) {
		delete(m.settings, key)
	}
	if b := m.batches[key]; b != nil {
		b.setting = s
		m.reindexBatch(b)
	}
}

// A Batch describes a batch that has runs.
type Batch struct {
	Key     BatchKey
	Setting Setting
	Limit   int // The one in force.
	Count
}

// HasBatch reports whether a run of a batch with that id waits or works.
func (m *Machine) HasBatch(id identity.UUID) bool { return m.batchesWithID[id] > 0 }

// IsOpen reports whether the owner in key has a waiting or running run in that batch.
func (m *Machine) IsOpen(key BatchKey) bool { return m.batches[key] != nil }

// Batches describes the batches with that id, one for each owner. Waiting includes the runs on hold.
func (m *Machine) Batches(id identity.UUID) (found []Batch) {
	for key, b := range m.batches {
		if key.ID != id {
			continue
		}
		state := Batch{Key: key, Setting: b.setting, Limit: b.limit(), Count: Count{Working: b.working}}
		for l := range b.lanes {
			state.Waiting += l.len()
			if l.IsOnHold {
				state.OnHold += l.len()
			}
		}
		found = append(found, state)
	}
	return found
}
