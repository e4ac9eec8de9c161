package store

import (
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// callPrefix precedes an owner in the name under which its failed calls are counted. No owner has this character. The
// stored sums have that name.
const callPrefix = "\x01"

// CallShare returns how many bytes failed calls may use, of a limit. They are not part of its capacity (S25).
func CallShare(limit int64) int64 { return limit / callParts }

// Limit (history): Size of failed calls: one part in {} of `--history-size`. The oldest calls of the owner who uses most
// are removed, and runs keep their room.
const callParts = 32

// CallEntry returns the entry for the record of a failed call.
func CallEntry(r *journal.RunRecord) *Entry {
	return &Entry{Note: callNote(queue.CallID(r.Run.ID), r.Run.By, Marshal(r))}
}

func callNote(id identity.UUID, owner string, record []byte) *Note {
	return &Note{ID: id, Kind: NoteCall, Expiry: ExpiresAsCall, Owner: owner, Data: record}
}

// IsCall reports whether e is a failed call. e may be nil.
func (e *Entry) IsCall() bool {
	return e != nil && e.hasKind(NoteCall)
}

// Call returns the failed call e without the rest of its record. It is zero if e is something else.
func (e *Entry) Call() journal.Run {
	// A call to an actor that failed is stored in e.Note, encoded like the record of a run. Only the first field of
	// that is decoded.
	var head struct {
		Run journal.Run `cbor:"1,keyasint"`
	}
	if !e.IsCall() || Unmarshal(e.Note.Data, &head) != nil {
		return journal.Run{}
	}
	return head.Run
}

// callTail is how many digits of its id a word of a call has. No shorter text counts as an id.
const callTail = 6

func tailWord(id string) string {
	d := idtext.Digits(id)
	return "e" + d[max(0, len(d)-callTail):]
}

func ownerWord(name string) string {
	of := ownerOf(name)
	return "o" + hex.EncodeToString(of[:])
}

func treeWord(id identity.UUID) string { return "a" + hex.EncodeToString(id[:]) }

// CallWords returns the search terms of the failed call e: its state, its owner, the end of its id, and the trees that
// it is in, including its own. The first letter of a term says its kind, such as "s" for a state. Terms have no spaces.
func (e *Entry) CallWords() []string {
	r := e.Call()
	words := []string{"s" + r.State, ownerWord(r.By), tailWord(r.ID.String()), treeWord(r.ID)}
	for _, id := range r.Ancestors.IDs() {
		words = append(words, treeWord(id))
	}
	return words
}

// A CallSearch has the candidates for the failed calls of a query.
type CallSearch struct {
	Words    [][]string    // A candidate has a word of each list.
	From, To identity.UUID // The range of the ids of their entries, without To.
}

// SearchCalls translates q into index terms and a range of ids for failed calls. These are requests that a client
// waited for, which the history lists like runs. The result yields candidates, which the caller must still check
// against q. It reports false if no failed call can match.
//
// A candidate has at least one term of each list in s.Words.
func SearchCalls(q *journal.RunQuery) (s CallSearch, ok bool) {
	isOnlyForRuns := q.Active || q.Label != "" || q.Batch != (identity.UUID{}) // A failed call is over, and has no label or batch.
	if isOnlyForRuns || q.ID != "" && !journal.IsID(q.ID) {
		return s, false
	}
	// Failed calls have only these three states. The term for a state begins with "s".
	var states []string
	for _, state := range []string{journal.RunFailed, journal.RunDeadline, journal.RunLost} {
		if q.States == "" || slices.Contains(strings.Split(q.States, ","), state) {
			states = append(states, "s"+state)
		}
	}
	// Calls are indexed by the last digits of their id, so that a shortened id finds them too.
	if q.ID != "" {
		s.Words = append(s.Words, []string{tailWord(q.ID)})
	}
	// Tree selects the work with that id and all work that descends from it.
	if q.Tree != (identity.UUID{}) {
		s.Words = append(s.Words, []string{treeWord(q.Tree)})
	}
	if q.By != "" {
		s.Words = append(s.Words, []string{ownerWord(q.By)})
	}
	if q.States != "" {
		s.Words = append(s.Words, states)
	}
	// Ids begin with their time in milliseconds. The range ends after the millisecond of Until, or of Before, the id at
	// which the previous page ended. If both are set, the earlier one applies.
	s.From, s.To = FirstID(q.Since), maxID
	for _, end := range []time.Time{q.Until, bornOrZero(q.Before)} {
		if to := FirstID(end.Add(time.Millisecond)); !end.IsZero() && isOlder(to, s.To) {
			s.To = to
		}
	}
	return s, len(states) > 0
}

// bornOrZero returns the time at which id was created, or the zero time for the zero id.
func bornOrZero(id identity.UUID) time.Time {
	if id == (identity.UUID{}) {
		return time.Time{}
	}
	return identity.Born(id)
}

// callKeywords returns the index keywords of the failed call e: one for each search term, and that of the empty term,
// which lists all failed calls.
func (e *Entry) callKeywords() []keyword {
	all := []keyword{hashedKeyword(byCall, "")}
	for _, word := range e.CallWords() {
		all = append(all, hashedKeyword(byCall, word))
	}
	return all
}

// Calls returns the newest failed calls that q selects, at most q.Limit, and whether there are more.
func (s *Store) Calls(q journal.RunQuery) (calls []journal.Run, more bool) {
	// ok is false if no failed call can match q.
	within, ok := SearchCalls(&q)
	if !ok {
		return nil, false
	}
	// within.Words has a list of index terms for each filter of q, such as the wanted states. A candidate needs one
	// term from every list. Every failed call is also indexed under the empty term.
	in := func(t *txn) seeker {
		var sets []seeker
		for _, words := range within.Words {
			var some []seeker
			for _, word := range words {
				some = append(some, t.seeker(hashedKeyword(byCall, word)))
			}
			sets = append(sets, anyOf(some...))
		}
		return allOf(append(sets, t.seeker(hashedKeyword(byCall, "")))...)
	}
	is := func(e *Entry) bool { return e.IsCall() && q.Selects(new(e.Call())) }
	// mayBe picks the candidates among the unwritten entries, which no index has.
	found, more := s.find(search{in: in, from: within.From, to: within.To, is: is, limit: q.Limit})
	for _, e := range found {
		calls = append(calls, e.Call())
	}
	return calls, more
}

// isOfCalls reports whether u counts the failed calls of an owner.
func (u *usage) isOfCalls() bool { return u.owner != owner{} && u.bytes[routine] > 0 }

// callBytes returns how many bytes the failed calls in f have.
func (f *file) callBytes() (n int64) {
	f.view(func(t *txn) { n = max(0, t.state.Bytes[routine]-t.usage(owner{}).bytes[routine]) })
	return n
}
