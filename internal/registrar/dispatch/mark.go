package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// Limit (runs): Time for which a canceled tree, batch or owner refuses what its jobs start: {} after its last run has
	// ended, for the last {maxMarks} cancels. A call that outlasts this can start runs again.
	keepMark = time.Hour
	maxMarks = 16 << 10
)

// A mark is the stored cancel of a tree, a batch or an owner (Q18).
type mark struct {
	Cancel journal.KeptCancel `cbor:"1,keyasint"`
	IsTree bool               `cbor:"2,keyasint,omitempty"`
	// IDs has the roots of the tree. Otherwise it has the selected runs that nodes had, one after the other.
	IDs []byte    `cbor:"3,keyasint,omitempty"`
	At  time.Time `cbor:"4,keyasint"`

	note *store.Note
	used time.Time // When it last had an open run.
}

// marks has the marks that are not released.
type marks struct {
	byCancel map[identity.UUID]*mark
	byKey    map[markKey][]*mark
}

// A markKey is an id by which a mark is found.
type markKey struct {
	kind string // As in a target. The mark of an owner has the zero batch.
	id   identity.UUID
}

func newMarks() marks { return marks{make(map[identity.UUID]*mark), make(map[markKey][]*mark)} }

// keys returns the keys by which m is found: the roots of its tree, or else its batch and its runs.
func (m *mark) keys() (keys []markKey) {
	kind := ofTree
	if !m.IsTree {
		kind, keys = ofRun, []markKey{{ofBatch, m.Cancel.Batch}}
	}
	for piece := range slices.Chunk(m.IDs, len(identity.UUID{})) {
		key := markKey{kind: kind}
		copy(key.id[:], piece)
		keys = append(keys, key)
	}
	return keys
}

// find returns the newest mark with that key which applies to the work of the caller by, or nil.
func (all *marks) find(key markKey, by string) (found *mark) {
	for _, m := range all.byKey[key] {
		if m.Cancel.Owner != "" && !journal.IsOwnedBy(by, m.Cancel.Owner) {
			continue
		}
		if found == nil || !m.At.Before(found.At) {
			found = m
		}
	}
	return found
}

// findTree returns the mark of a tree with one of the roots, or nil.
func (all *marks) findTree(by string, roots ...identity.UUID) *mark {
	for _, id := range roots {
		if m := all.find(markKey{ofTree, id}, by); m != nil {
			return m
		}
	}
	return nil
}

// mark stores c, so that the jobs which it has met start no further runs. With isTree, ids are the roots of its tree, and
// otherwise the selected runs that nodes have. At maxMarks, it drops the least needed mark.
func (s *queueState) mark(c *journal.KeptCancel, isTree bool, ids []identity.UUID) {
	if old := s.marks.byCancel[c.ID]; old != nil {
		s.dropMark(old) // A new term may have assigned further runs.
	}
	if len(s.marks.byCancel) >= maxMarks {
		s.dropMark(s.leastNeededMark())
	}
	// One clock that is ahead must not make later work look canceled.
	m := mark{Cancel: *c, IsTree: isTree, At: s.round.confirmedTime()}
	for _, id := range ids {
		m.IDs = append(m.IDs, id[:]...)
	}
	s.adoptMark(s.round.writeNote(nil, store.NoteMark, queue.Marshal(m)))
}

func (s *queueState) adoptMark(n *store.Note) {
	m := &mark{note: n, used: s.round.now}
	if queue.Unmarshal(n.Data, m) != nil || s.marks.byCancel[m.Cancel.ID] != nil {
		return
	}
	s.marks.byCancel[m.Cancel.ID] = m
	for _, key := range m.keys() {
		s.marks.byKey[key] = append(s.marks.byKey[key], m)
	}
}

func (s *queueState) dropMark(m *mark) {
	s.round.releaseNote(m.note)
	delete(s.marks.byCancel, m.Cancel.ID)
	for _, key := range m.keys() {
		s.marks.byKey[key] = slices.DeleteFunc(s.marks.byKey[key], func(other *mark) bool { return other == m })
		if len(s.marks.byKey[key]) == 0 {
			delete(s.marks.byKey, key)
		}
	}
}

// hasOpenRun reports whether a run that m has reached is still open.
func (s *queueState) hasOpenRun(m *mark) bool {
	return slices.ContainsFunc(m.keys(), func(key markKey) bool {
		return s.assigned.has(key.id) || m.IsTree && s.ancestry.Open(tree.Root{ID: key.id, Owner: m.Cancel.Owner}) > 0
	})
}

// leastNeededMark returns the mark that has been without an open run for longest. If all have some, it returns any.
func (s *queueState) leastNeededMark() *mark {
	var oldest, last *mark
	for _, m := range s.marks.byCancel {
		last = m
		if (oldest == nil || m.used.Before(oldest.used)) && !s.hasOpenRun(m) {
			oldest = m
		}
	}
	return cmp.Or(oldest, last)
}

// expireMarks releases the marks whose runs have long ended.
func (s *queueState) expireMarks() {
	for _, m := range s.marks.byCancel {
		if s.hasOpenRun(m) {
			m.used = s.round.now
		} else if s.round.now.Sub(m.used) > keepMark && !s.round.isFull() {
			s.dropMark(m)
		}
	}
}

// treeMarkOf returns the mark of a tree that has the open run r, or nil.
func (s *queueState) treeMarkOf(r *journal.Run) *mark {
	if m := s.marks.findTree(r.By, r.ID); m != nil {
		return m
	}
	return s.marks.findTree(r.By, s.ancestry.Ancestors(r.ID, spread.OwnerOf(r.By))...)
}

// cancelOf returns the marked cancel that has reached the open run r, or nil.
func (s *queueState) cancelOf(r *journal.Run) *journal.KeptCancel {
	m := s.marks.find(markKey{ofRun, r.ID}, r.By)
	if m == nil {
		m = s.treeMarkOf(r)
	}
	if m == nil {
		return nil
	}
	return &m.Cancel
}

// markAbove returns the mark that forbids the new run r, or nil. callers has its last ancestors, up to a run if any.
// above has those of that run. The lineage of r may be too short for all of them.
func (s *queueState) markAbove(r *journal.Run, above, callers []identity.UUID) *mark {
	if m := s.marks.findTree(r.By, slices.Concat(above, callers)...); m != nil {
		return m
	}
	parent := &journal.Run{ID: callers[0], By: r.By, Since: identity.Born(callers[0])} // The first call, or the nearest run.
	for _, id := range callers {
		parent = cmp.Or(s.round.ownRun(id, r.By), parent)
	}
	if m := s.marks.find(markKey{ofRun, parent.ID}, parent.By); m != nil {
		return m
	}
	// A mark names only the stored runs that it has selected. For others, their time tells whether the cancel has met them.
	var batches []identity.UUID
	if !parent.Stored {
		batches = []identity.UUID{parent.Batch, {}}
	} else if parent.CallerBatch != (identity.UUID{}) {
		batches = []identity.UUID{parent.CallerBatch}
	}
	for _, batch := range batches {
		if m := s.marks.find(markKey{ofBatch, batch}, parent.By); m != nil && parent.Since.Before(m.At) {
			return m
		}
	}
	return nil
}

// callerBatch returns the batch of the nearest run above the new run of a, if the new one ends with the job that has
// queued it. Otherwise it returns zero. The ancestors must be set.
func (s *queueState) callerBatch(a *queue.Add) (none identity.UUID) {
	if a.Waiting.Unattended == 0 { // It outlasts the job that has queued it.
		return none
	}
	r := &a.Record.Run
	for _, id := range slices.Backward(r.Ancestors.IDs()) {
		if caller := s.round.ownRun(id, r.By); caller != nil {
			return cmp.Or(caller.Batch, caller.CallerBatch)
		}
	}
	return none
}

// refuse returns the answer to a start that m forbids.
func (m *mark) refuse() queue.Answer {
	what := "all work of its owner"
	if m.IsTree {
		what = "its tree"
	} else if m.Cancel.Batch != (identity.UUID{}) {
		what = "its batch"
	}
	end := journal.Run{State: journal.RunCanceled, Canceller: m.Cancel.By, Reason: m.Cancel.Reason}
	return refusal(queue.Stopped, "this job can start no further run, because %s was %s", what, end.Verdict())
}
