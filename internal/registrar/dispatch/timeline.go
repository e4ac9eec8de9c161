package dispatch

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// Limit (failures): Changes of the leader after which a node can still show a rollback: about {}. What it has seen
	// before these is ignored.
	maxSegments = 256
	// A term begins another segment at these limits, which bound its memory and the revision of its note.
	maxSegmentNodes   = 4096
	maxSegmentCommits = 1 << 30
)

// A segment is stored as a note, whose revision is the number of its commits. So merged stores keep the higher number.
type segment struct {
	queue.Segment
	Hold queue.Hold `cbor:"16,keyasint,omitzero"` // The latest one before it.

	note *store.Note
}

func compareSegments(a, b segment) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Number, b.Number), compareIDs(a.ID, b.ID))
}

// A timeline numbers the commits that assign runs, and decides whether the store has lost one of them.
type timeline struct {
	round    *round
	segments []segment // The oldest first.
	// given has the last commit for each node in the latest segment. It is nil unless this term has begun that segment.
	given map[identity.UUID]uint32
}

// adopt loads a stored segment. It ignores a damaged one.
func (tl *timeline) adopt(n *store.Note) {
	s := segment{note: n}
	if queue.Unmarshal(n.Data, &s) == nil {
		i, _ := slices.BinarySearchFunc(tl.segments, s, compareSegments)
		tl.segments = slices.Insert(tl.segments, i, s)
	}
}

func (tl *timeline) isEmpty() bool { return len(tl.segments) == 0 }

// latest returns the latest segment, or zero.
func (tl *timeline) latest() segment {
	if tl.isEmpty() {
		return segment{}
	}
	return tl.segments[len(tl.segments)-1]
}

// hasChangedSince reports whether a dispatcher has written the latest segment between t and now.
func (tl *timeline) hasChangedSince(t time.Time) bool {
	n := tl.latest().note
	return n != nil && n.Changed.After(t) && !n.Changed.After(tl.round.now)
}

// begin adds a segment for this term, and deletes the oldest beyond maxSegments. The store gets the id fork,
// unless that is zero. It then keeps its id, or takes that of its first segment.
func (tl *timeline) begin(fork identity.UUID, epoch int64, hold queue.Hold) {
	id, last := identity.New(), tl.latest()
	s := segment{Segment: queue.Segment{ID: id, Store: cmp.Or(fork, last.Store, id), Epoch: epoch, Number: last.Number + 1}, Hold: hold}
	s.note = tl.round.writeNote(nil, store.NoteSegment, queue.Marshal(s))
	tl.segments, tl.given = append(tl.segments, s), make(map[identity.UUID]uint32)
	for len(tl.segments) > maxSegments {
		tl.round.deleteNote(tl.segments[0].note)
		tl.segments = tl.segments[1:]
	}
}

// advance counts the commit of this round, which gives runs to node, and returns its position.
func (tl *timeline) advance(node identity.UUID) *queue.Position {
	if last := tl.latest(); tl.given == nil || len(tl.given) >= maxSegmentNodes || last.note.Revision >= maxSegmentCommits {
		tl.begin(identity.UUID{}, last.Epoch, last.Hold)
	}
	s := &tl.segments[len(tl.segments)-1]
	if s.note.Revision == 0 || tl.round.writes[s.note.ID] == nil {
		s.note = tl.round.writeNote(s.note, store.NoteSegment, s.note.Data)
	}
	tl.given[node] = s.note.Revision
	return &queue.Position{Segment: s.Segment, Commit: s.note.Revision, Node: node}
}

// hasLost reports whether p is a commit of this store that it lacks, and for which no hold has been made.
func (tl *timeline) hasLost(p *queue.Position) bool {
	seen, latest := p.Segment, tl.latest()
	switch {
	// The node has had no run, or only from another cluster, as a trial of a backup is, or before this one was emptied.
	case tl.isEmpty() || seen.Store != latest.Store:
		return false
	// After an earlier epoch, all runs went on hold. The highest is invalid, because no hold could follow it.
	case seen.Epoch != latest.Epoch:
		return seen.Epoch > latest.Epoch && seen.Epoch < math.MaxInt64
	// A snapshot with the server's memory resumes its term, so other nodes may have got the lost numbers again.
	case seen.ID == latest.ID && tl.given != nil:
		return p.Commit > tl.given[p.Node]
	}
	if i := slices.IndexFunc(tl.segments, func(s segment) bool { return s.ID == seen.ID }); i >= 0 {
		return p.Commit > tl.segments[i].note.Revision
	}
	// An unknown segment is lost, unless it is so old that it was deleted.
	return seen.Number > tl.segments[max(0, len(tl.segments)-maxSegments)].Number
}
