package store

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// An Entry is a run, an event, a claim, a kept cancel or a note: exactly one of these fields is set. An entry does not
// change once the store has it, and callers must not change those that they get.
type Entry struct {
	Record  *journal.RunRecord `cbor:"1,keyasint,omitempty"`
	Source  Source             `cbor:"2,keyasint,omitempty"` // Of Record.
	Verdict Verdict            `cbor:"3,keyasint,omitempty"` // About Record.
	// Restored says that Record is from a backup, and was not over then. The run may have begun or ended since.
	// A queued run is then on hold.
	Restored bool `cbor:"23,keyasint,omitempty"`
	// Cancel belongs to an open Record that a node has. The dispatcher repeats it until that reports the end.
	Cancel *queue.Cancel `cbor:"42,keyasint,omitempty"`
	// IsShown says that a repeat of its start has got the run before its begin, so that it must not be withdrawn.
	IsShown bool `cbor:"43,keyasint,omitempty"`
	// Waiting belongs to a Record in the queue, until it begins or ends. No limit removes it.
	Waiting *queue.Waiting `cbor:"24,keyasint,omitempty"`
	// SortID belongs to a Record whose id does not tell when it was queued; see [Entry.SortKey].
	SortID identity.UUID `cbor:"41,keyasint,omitzero"`

	Event *journal.Event  `cbor:"4,keyasint,omitempty"`
	Node  identity.NodeID `cbor:"5,keyasint,omitzero"` // Of Event, whose encoding leaves it out.

	Claim    *journal.Claim `cbor:"6,keyasint,omitempty"`
	Released bool           `cbor:"7,keyasint,omitempty"` // Claim no longer holds its key, or KeptCancel or Note is no longer needed.

	KeptCancel *records.KeptCancel `cbor:"16,keyasint,omitempty"`
	CancelSpan [25]byte            `cbor:"40,keyasint,omitzero"` // Only for [Entry.Upgrade]: a stored KeptCancel may have its Span here.

	Note *Note `cbor:"25,keyasint,omitempty"`

	// Age is how long ago the entry last changed, by the time of the store from which it was read. It is zero for a new
	// entry, and for one that does not age. A store that gets a copy goes on from there.
	Age time.Duration `cbor:"8,keyasint,omitempty"`

	hasDamagedBody bool // The body of Record is damaged, and left out.
}

// A Source says from where a registrar knows the state of a run. Later sources tell more.
type Source uint8

// The sources of a run.
const (
	FromEvent  Source = iota // It has the owner, the actor and the outcome. A verdict has this source.
	FromList                 // The node has reported a partial record.
	FromReport               // The node has reported its record.
	Declared                 // It is lost for good, so nothing replaces such an entry. Only stored entries have this; see package records.
)

// A Verdict is what a registrar has thought of a run that was not over.
type Verdict uint8

// The verdicts.
const (
	Lost  Verdict = 2 // Its node was gone, and its state is as it was. Only stored entries have this; see format1.go.
	Given Verdict = 3 // See [Entry.Lose].
)

// IsValid reports whether e is exactly one of a run, an event, a claim, a cancel and a note.
func (e *Entry) IsValid() bool {
	kinds := 0
	for _, is := range [...]bool{e.Record != nil, e.Event != nil, e.Claim != nil, e.KeptCancel != nil, e.Note != nil} {
		if is {
			kinds++
		}
	}
	return kinds == 1
}

// ID returns the id of e, which is the same at all registrars. An event has no id of its own,
// so one is derived from its time, node and sequence number.
func (e *Entry) ID() (id identity.UUID) {
	switch {
	case e.Record != nil:
		return e.Record.Run.ID
	case e.Claim != nil:
		// A claim is identified by the attempt to take its idempotency key.
		return e.Claim.Attempt
	case e.KeptCancel != nil:
		return e.KeptCancel.ID
	case e.Note != nil:
		return e.Note.ID
	}
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(e.Node.UUID[:], e.Event.Seq))
	// The first six bytes are the time. It is rounded as the encoding rounds it, so that decoded copies get the same
	// id.
	id = FirstID(e.Event.Time.Round(time.Microsecond))
	copy(id[6:], sum[:])
	return id
}

// FirstID returns the lowest id of the millisecond of t.
func FirstID(t time.Time) (id identity.UUID) {
	binary.BigEndian.PutUint64(id[:], uint64(min(max(t.UnixMilli(), 0), 1<<48-1))<<16)
	return id
}

// isOlder reports whether a sorts before b.
func isOlder(a, b identity.UUID) bool { return bytes.Compare(a[:], b[:]) < 0 }

// Version orders the entries that have one id. The highest wins, so registrars agree in whatever order they get them.
// Notes, which hold other data such as schedules, are ordered by revision. An entry that is marked as no longer needed
// (Released) beats its unmarked copy. Runs are ordered by how often they changed hands (Moves), then by stage (queued,
// running, over), and then by how detailed their source is: an event, a node's list of runs, or its full report.
func (e *Entry) Version() uint32 {
	// Only runs have a Record.
	if e.Record == nil {
		// Zero stands for an absent entry. Revisions count double, to leave room for the release of each.
		version := uint32(1)
		if e.Note != nil {
			version += 2 * e.Note.Revision
		}
		if e.Released {
			version++
		}
		return version
	}
	r := &e.Record.Run
	if e.Source == Declared {
		return records.DeclaredVersion(r)
	}
	stage := uint32(2)
	if r.State == journal.RunQueued {
		stage = 1
	} else if r.IsOver() {
		stage = 3
	}
	detail := uint32(e.Source)
	// The report of a run from the registrars' queue must beat a copy that lacks the queue's fields.
	if r.Stored && e.Source == FromReport {
		detail++
	}
	// A queued run from a backup may have run already, so it must wait for an operator. The copy with that mark wins,
	// so that the mark reaches all registrars.
	if e.Restored && e.IsUnbegun() {
		detail |= 8
	}
	if queue.IsOverdue(r) { // That follows the report of its begin.
		detail |= 8
	}
	if e.Cancel != nil && r.State == journal.RunRunning { // Before the begin, a cancel raises Moves.
		detail++
	}
	if e.Cancel != nil && e.Cancel.Kill {
		detail++
	}
	if e.IsShown && r.State == journal.RunQueued {
		detail++
	}
	// Moves rises whenever the run is offered to a node, taken, or taken back. It outranks the stage, because a run
	// that is taken back or retried is queued again. The cap keeps Moves out of the top bit.
	return uint32(min(max(r.Moves, 0), 1<<23-1))<<8 | stage<<4 | detail
}

// IsOpen reports whether e is a run that may still be going on.
func (e *Entry) IsOpen() bool { return e.Record != nil && !e.Record.Run.IsOver() && e.Verdict != Lost }

// IsFirstEnd reports whether e ends its run when it replaces old, which may be nil. The list of a node may bring back a run
// that the limits have removed, so an unknown run in a list is news only for an hour.
func (e *Entry) IsFirstEnd(old *Entry) bool {
	if e.Record == nil || e.IsOpen() {
		return false
	}
	if old != nil {
		return old.IsOpen()
	}
	return e.Source != FromList || time.Since(e.Record.Run.Ended) < time.Hour
}

// isPending reports whether e is a kept cancel that no dispatcher has moved into its runs yet.
func (e *Entry) isPending() bool { return e.KeptCancel != nil && !e.Released }

// Outcome returns how the run of e has ended.
func (e *Entry) Outcome() *queue.Outcome {
	return &queue.Outcome{State: e.State(), Canceller: e.Record.Run.Canceller, Reason: e.Record.Run.Reason, Run: e.ID()}
}

// touched returns the Unix milliseconds, by the clock of a node, from which the age of e counts if it has no stamp. That
// is the creation of e, or the end of its run if that is later.
func (e *Entry) touched() int64 {
	born := identity.Born(e.SortKey()).UnixMilli()
	if e.Record == nil {
		return born
	}
	return max(born, e.Record.Run.Ended.UnixMilli())
}

// Size returns roughly how many bytes of memory e takes. The constants estimate the fixed fields of each kind. Waiting
// holds the request of a queued run.
func (e *Entry) Size() int {
	switch {
	case e.Waiting != nil && e.Record != nil:
		return 768 + e.Record.Size() + len(e.Waiting.Request)
	case e.Record != nil && e.Cancel != nil:
		return 768 + e.Record.Size() + len(e.Cancel.Reason)
	case e.Record != nil:
		return 512 + e.Record.Size()
	case e.Note != nil:
		return 512 + len(e.Note.Data)
	case e.Event != nil:
		return 768 + len(e.Event.Reason) + len(e.Event.Cause) + len(e.Event.OriginReason)
	case e.KeptCancel != nil:
		return 512 + len(e.KeptCancel.Reason)
	}
	return 512
}

// Merge returns what is known from old and next, which have the same id. Either may be nil. The result is old itself if
// next adds nothing.
func Merge(old, next *Entry) *Entry {
	switch {
	case old == nil || next == nil:
		return cmp.Or(old, next)
	case followsWithdrawal(old, next):
		return next
	case old.Record != nil && next.Record != nil:
		return mergeRuns(old, next).withSortID(cmp.Or(old.SortID, next.SortID))
	case isWithdrawalOf(old, next) && next.Version() > old.Version():
		return next
	// Reservations of idempotency keys, cancels, and other data such as schedules are replaced whole by a higher
	// version of the same kind. Events never change.
	case isRevisionOf(old, next) && next.Version() > old.Version():
		return next
	}
	return old
}

// isRevisionOf reports whether old and next are both reservations of an idempotency key (Claim), both cancels, or both
// other data such as a schedule (Note). These are the kinds that a higher version replaces whole.
func isRevisionOf(old, next *Entry) bool {
	switch {
	case old.Claim != nil:
		return next.Claim != nil
	case old.KeptCancel != nil:
		return next.KeptCancel != nil
	}
	return old.Note != nil && next.Note != nil
}

// mergeRuns merges two records of one run. The higher version wins, but a run that was declared lost never opens again.
// With equal versions, a whole record replaces a damaged one.
func mergeRuns(old, next *Entry) *Entry {
	was, now := &old.Record.Run, &next.Record.Run
	// IsVerdict says that the registrars declared the run lost. Here, its node then came back, and canceled the run as
	// it was told to.
	obeysVerdict := old.IsVerdict() && now.State == journal.RunCanceled && now.Reason == VerdictCancel
	// Only a node's report and a copy from another store, which alone has a nonzero Age, include the body: the
	// arguments, result and output.
	isWhole := !next.hasDamagedBody && (next.Source == FromReport || next.Age > 0)
	switch sameNode := was.Node.UUID == now.Node.UUID; {
	// Another node may report the run only after it moved there, which raises Moves. A registrar's declaration is
	// exempt.
	case !sameNode && now.Moves <= was.Moves && next.Source != Declared:
		return old
	case old.IsVerdict() && !now.IsOver():
		return old
	case next.Version() > old.Version() && obeysVerdict:
		// The run gets the node's output, but stays lost for the old reason.
		return complete(next, old).lostUnder(old)
	case next.Version() > old.Version():
		return complete(next, old).withCancelOf(old)
	case old.hasDamagedBody && isWhole && next.Version() == old.Version():
		return next
	}
	return old
}

// complete returns the newer record e, with the fields that it lacks filled in from earlier. A node's report is
// complete, except perhaps for the idempotency key and the hash of the request that used it (Request), which the store
// may have added. Records that a registrar built from a node's list of runs, or from an event about the run, lack the
// arguments and several options.
func complete(e, earlier *Entry) *Entry {
	if e.Source == FromReport && earlier.HasKey() && !e.HasKey() {
		return e.withKey(earlier.Record.Key, earlier.Record.Request)
	}
	if e.Source == FromReport {
		return e
	}
	whole := *e
	r := *e.Record
	from := earlier.Record
	whole.Record = &r
	r.Args = from.Args
	r.NoArgs = from.NoArgs
	r.Key = from.Key
	r.Request = from.Request
	r.Run.Summary = from.Run.Summary
	r.Run.Label = cmp.Or(r.Run.Label, from.Run.Label)
	r.Run.Batch = cmp.Or(r.Run.Batch, from.Run.Batch)
	r.Options, r.Run.Stored = from.Options, r.Run.Stored || from.Run.Stored
	r.Run.Group, r.Run.Priority = cmp.Or(r.Run.Group, from.Run.Group), cmp.Or(r.Run.Priority, from.Run.Priority)
	// Waiting has the request, which a queued run needs until it starts.
	if whole.IsUnbegun() && whole.Waiting == nil {
		whole.Waiting = earlier.Waiting
	}
	// Lists have the run's time limits, but events do not.
	if e.Source == FromEvent {
		r.Run.LostAfter, r.Run.KilledAfter = from.Run.LostAfter, from.Run.KilledAfter
	}
	// A partial record may lack what the queue decided about attempts, times and relatives. Inherit copies that.
	if r.Run.Attempt == 0 && r.Run.Ancestors == "" {
		r.Run.Inherit(&from.Run)
	}
	r.Run.Repeats = cmp.Or(r.Run.Repeats, from.Run.Repeats)
	// Moves rises whenever the run changes hands. It orders the versions of the record, so it must not fall.
	r.Run.Begun, r.Run.Moves = cmp.Or(r.Run.Begun, from.Run.Begun), max(r.Run.Moves, from.Run.Moves)
	return &whole
}
