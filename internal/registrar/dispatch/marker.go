package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// Limit (runs): Time for which a canceled tree, batch or owner refuses what its jobs start: {} after its last run has
	// ended, for the last {maxMarkers} cancels. A call that outlasts this can start runs again.
	keepMarker = time.Hour
	maxMarkers = 16 << 10
)

// A cancelMarker is the stored cancel of a tree, a batch or an owner. It keeps the canceled jobs from starting new
// runs.
type cancelMarker struct {
	Cancel queue.Cancel `cbor:"1,keyasint"`
	IsTree bool         `cbor:"2,keyasint,omitempty"`
	// IDs has the roots of the tree. Otherwise it has the selected runs that nodes had, one after the other.
	IDs []byte    `cbor:"3,keyasint,omitempty"`
	At  time.Time `cbor:"4,keyasint"`

	note       *store.Note
	lastActive time.Time // When it last had an open run.
}

// A markerTable remembers the cancels of trees, batches and owners. A job that has not yet heard of its cancel could
// otherwise start further runs, which would escape it.
type markerTable struct {
	round    *round
	ancestry *tree.Index
	assigned *assignmentTable

	byCancel map[identity.UUID]*cancelMarker
	byKey    map[markerKey][]*cancelMarker
}

// newMarkerTable returns an empty table of stored cancels, which keep canceled jobs from starting new runs. It writes
// through the transaction rd. ancestry and assigned tell it which runs are unfinished.
func newMarkerTable(rd *round, ancestry *tree.Index, assigned *assignmentTable) *markerTable {
	return &markerTable{
		round: rd, ancestry: ancestry, assigned: assigned,
		byCancel: make(map[identity.UUID]*cancelMarker),
		byKey:    make(map[markerKey][]*cancelMarker),
	}
}

// A markerKey is an id by which a marker is found.
type markerKey struct {
	kind string // As in a target. The marker of an owner has the zero batch.
	id   identity.UUID
}

// keys returns the keys under which m is indexed. The cancel of a tree has one for each root. Any other cancel has one
// for its batch, which is zero for the cancel of an owner, and one for each run in m.IDs, where the ids are
// concatenated.
func (m *cancelMarker) keys() (keys []markerKey) {
	kind := ofTree
	if !m.IsTree {
		kind, keys = ofRun, []markerKey{{ofBatch, m.Cancel.Batch}}
	}
	for _, id := range queue.SplitIDs(m.IDs) {
		keys = append(keys, markerKey{kind, id})
	}
	return keys
}

// find returns the newest stored cancel of the run, batch or tree in key that applies to the work of the caller by, or
// nil. A cancel that names no owner applies to everyone.
func (mt *markerTable) find(key markerKey, by string) (found *cancelMarker) {
	for _, m := range mt.byKey[key] {
		if m.Cancel.Owner != "" && !journal.IsOwnedBy(by, m.Cancel.Owner) {
			continue
		}
		if found == nil || !m.At.Before(found.At) {
			found = m
		}
	}
	return found
}

// findTree returns a stored cancel that covers the tree below any of roots and applies to the work of the caller by, or
// nil.
func (mt *markerTable) findTree(by string, roots ...identity.UUID) *cancelMarker {
	for _, id := range roots {
		if m := mt.find(markerKey{ofTree, id}, by); m != nil {
			return m
		}
	}
	return nil
}

// add stores the cancel c as a marker, so that the canceled jobs cannot start further runs. With isTree, ids are the
// roots of the canceled tree, and otherwise the selected runs that are on nodes. A repeated cancel replaces its marker.
// If the table is full, the marker that has been idle longest is evicted.
func (mt *markerTable) add(c *queue.Cancel, isTree bool, ids []identity.UUID) {
	if old := mt.byCancel[c.ID]; old != nil {
		// ids may differ from the first time, because a new leader may have assigned further runs since.
		mt.remove(old)
	}
	if len(mt.byCancel) >= maxMarkers {
		mt.remove(mt.leastNeeded())
	}
	// Jobs from before At count as canceled. It is a time that both this registrar's clock and that of a request's
	// sender have reached, so that one fast clock cannot make later jobs look canceled.
	m := cancelMarker{Cancel: *c, IsTree: isTree, At: mt.round.confirmedTime(), IDs: queue.JoinIDs(ids)}
	// Store the marker as a new record (nil means that it replaces none), and index it.
	mt.adopt(mt.round.writeNote(nil, store.NoteCancelMarker, queue.Marshal(m)))
}

// adopt decodes the cancel that is stored in n, and indexes it by its id and by the runs, batch or trees that it
// covers. It ignores damaged data, and a second copy of the same cancel.
func (mt *markerTable) adopt(n *store.Note) {
	m := &cancelMarker{note: n, lastActive: mt.round.now}
	if queue.Unmarshal(n.Data, m) != nil || mt.byCancel[m.Cancel.ID] != nil {
		return
	}
	mt.byCancel[m.Cancel.ID] = m
	for _, key := range m.keys() {
		mt.byKey[key] = append(mt.byKey[key], m)
	}
}

// remove deletes the cancel m from the indexes, and its record, m.note, from the store.
func (mt *markerTable) remove(m *cancelMarker) {
	mt.round.deleteNote(m.note)
	delete(mt.byCancel, m.Cancel.ID)
	for _, key := range m.keys() {
		mt.byKey[key] = slices.DeleteFunc(mt.byKey[key], func(other *cancelMarker) bool { return other == m })
		if len(mt.byKey[key]) == 0 {
			delete(mt.byKey, key)
		}
	}
}

// hasOpenRun reports whether a run that m has reached is still open.
func (mt *markerTable) hasOpenRun(m *cancelMarker) bool {
	return slices.ContainsFunc(m.keys(), func(key markerKey) bool {
		return mt.assigned.has(key.id) || m.IsTree && mt.ancestry.Open(tree.Root{ID: key.id, Owner: m.Cancel.Owner}) > 0
	})
}

// leastNeeded returns the stored cancel to evict from a full table. A cancel is stored to keep its runs from starting
// new ones, so this is the one whose runs have all been over for longest. If each still has unfinished runs, it returns
// any.
func (mt *markerTable) leastNeeded() *cancelMarker {
	var oldest, last *cancelMarker
	for _, m := range mt.byCancel {
		last = m
		if (oldest == nil || m.lastActive.Before(oldest.lastActive)) && !mt.hasOpenRun(m) {
			oldest = m
		}
	}
	return cmp.Or(oldest, last)
}

// expire deletes the stored cancels whose runs have all been over for keepMarker. Until then, they keep the canceled
// jobs from starting new runs. If the current transaction grows too large, the rest wait for the next call.
func (mt *markerTable) expire() {
	for _, m := range mt.byCancel {
		if mt.hasOpenRun(m) {
			m.lastActive = mt.round.now
		} else if mt.round.now.Sub(m.lastActive) > keepMarker && !mt.round.isFull() {
			mt.remove(m)
		}
	}
}

// ofTreeWith returns the stored cancel of a tree of runs whose root is the unfinished run r or one of its ancestors, or
// nil.
func (mt *markerTable) ofTreeWith(r *journal.Run) *cancelMarker {
	if m := mt.findTree(r.By, r.ID); m != nil {
		return m
	}
	return mt.findTree(r.By, mt.ancestry.Ancestors(r.ID, spread.OwnerOf(r.By))...)
}

// cancelOf returns the stored cancel of a batch, an owner or a tree that covers the open run r, or nil.
func (mt *markerTable) cancelOf(r *journal.Run) *queue.Cancel {
	// The cancel of a batch or an owner is indexed under each selected run that was on a node. Runs that were still
	// waiting are canceled directly, and need no such entry.
	m := mt.find(markerKey{ofRun, r.ID}, r.By)
	if m == nil {
		m = mt.ofTreeWith(r)
	}
	if m == nil {
		return nil
	}
	return &m.Cancel
}

// forbidding returns the stored cancel that forbids the new run r, because the job that starts r was canceled, or nil.
// callers has the nearest ancestors of r, back to a run if there is one, and above has the ancestors of that run. Both
// list the oldest first, and callers is not empty. They are passed in because r.Ancestors may lack room for all of
// them.
//
// The job counts as canceled if it or an ancestor was canceled with all descendants, or if a stored cancel lists it. A
// job that bypassed the queue is also covered by a later cancel of its batch or its owner (the zero batch). A queued
// job that ends with its caller is covered by a later cancel of the caller's batch (CallerBatch).
func (mt *markerTable) forbidding(r *journal.Run, above, callers []identity.UUID) *cancelMarker {
	if m := mt.findTree(r.By, slices.Concat(above, callers)...); m != nil {
		return m
	}
	// The job to check is the nearest caller that is a run of the same owner as r (ownRun). Other jobs have no records.
	// So without such a run, the outermost caller is checked, with the start time from its id.
	parent := &journal.Run{ID: callers[0], By: r.By, Since: identity.Born(callers[0])}
	for _, id := range callers {
		parent = cmp.Or(mt.round.ownRun(id, r.By), parent)
	}
	if m := mt.find(markerKey{ofRun, parent.ID}, parent.By); m != nil {
		return m
	}
	// Stored cancels reliably list only runs that came through the queue (Stored). Any other job is covered if it was
	// requested before the cancel.
	var batches []identity.UUID
	if !parent.Stored {
		batches = []identity.UUID{parent.Batch, {}}
	} else if parent.CallerBatch != (identity.UUID{}) {
		batches = []identity.UUID{parent.CallerBatch}
	}
	for _, batch := range batches {
		if m := mt.find(markerKey{ofBatch, batch}, parent.By); m != nil && parent.Since.Before(m.At) {
			return m
		}
	}
	return nil
}

// refuse returns the refusal for a job that tries to start a run after the cancel m. A cancel of neither a tree nor a
// batch is that of an owner.
func (m *cancelMarker) refuse() queue.Answer {
	what := "all work of its owner"
	if m.IsTree {
		what = "its tree"
	} else if m.Cancel.Batch != (identity.UUID{}) {
		what = "its batch"
	}
	// This run exists only to format who canceled, and why, in the usual words.
	end := journal.Run{State: journal.RunCanceled, Canceller: m.Cancel.By, Reason: m.Cancel.Reason}
	return refusal(queue.Stopped, "this job can start no further run, because %s was %s", what, end.Verdict())
}

// outcomeOfTree returns a canceled outcome if the tree of root, or a tree above it, was canceled as a whole, and
// otherwise nil. Callers prefer this outcome to the failure of a single run, because the cancel may have prevented that
// run's retry.
func (mt *markerTable) outcomeOfTree(root *journal.Run) *queue.Outcome {
	m := mt.findTree(root.By, append(root.Ancestors.IDs(), root.ID)...)
	if m == nil {
		return nil
	}
	return m.outcome()
}

// outcome returns the end of the work that m has canceled.
func (m *cancelMarker) outcome() *queue.Outcome {
	c := &m.Cancel
	return &queue.Outcome{State: journal.RunCanceled, Canceller: c.By, Reason: c.Reason, Cancel: queue.CancelDetails{Wave: c.Wave, Span: c.Span}}
}
