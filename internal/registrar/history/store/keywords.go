package store

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A keyword is something by which entries are found. A row of an index is a keyword and the id of an entry, so the
// entries of a keyword are in the order of their age. The first byte of a keyword says what follows, and so how long it
// is. Hashes are short, so a reader checks each entry that it finds.
type keyword string

// everything is the keyword of all entries. Its rows are their own keys.
const everything keyword = ""

// The first bytes of keywords. Stored files also have "m".
const (
	byState  = "s" // The hash of the state of a run.
	byOwner  = "o" // The hash of its owner.
	byLabel  = "l" // The hash of its label.
	byBatch  = "b" // The hash of its batch.
	byNode   = "n" // The uuid of the node of an open run.
	byKey    = "k" // The hash of the key of a run or a claim.
	byEnd    = "e" // The last four bytes of an id, the last one first.
	byCancel = "c" // The uuid of the node of a pending cancel.
	byRun    = "r" // The id of the run of a claim.
	byTree   = "a" // The hash of an ancestor of a run.
	byCall   = "f" // The hash of a word of a failed call, or of nothing.
	byNote   = "t" // Nothing. Its entries are the notes that are not released.
	byStep   = "d" // Nothing. Its entries are the open runs that wait for other work, or have done so, and their retries.

	// Only runs with a sort id have these; see sorted.go.
	bySortID = "p" // Another keyword, and the sort id.
	byChosen = "u" // The id of the run, and its sort id.
	byOpen   = "w" // The hash of the state of an open run that has no row for byState.
)

func hashedKeyword(kind, text string) keyword {
	sum := sha256.Sum256([]byte(text))
	return keyword(kind + string(sum[:6]))
}

// ownerKeywords returns the index keywords for an owner's name. Only the first two levels are indexed: alice/bob/x
// yields those of alice and alice/bob.
func ownerKeywords(name string) []keyword {
	const usual = 6 // The keywords of a run follow these.
	first, rest, hasMore := strings.Cut(name, "/")
	all := append(make([]keyword, 0, usual), hashedKeyword(byOwner, first))
	if hasMore {
		second, _, _ := strings.Cut(rest, "/")
		all = append(all, hashedKeyword(byOwner, first+"/"+second))
	}
	return all
}

func nodeKeyword(node identity.UUID) keyword { return keyword(byNode + string(node[:])) }

func cancelKeyword(node identity.UUID) keyword { return keyword(byCancel + string(node[:])) }

func claimKeyword(run identity.UUID) keyword { return keyword(byRun + string(run[:])) }

func endKeyword(id [16]byte) keyword {
	return keyword(append([]byte(byEnd), id[15], id[14], id[13], id[12]))
}

// endPrefix returns the start of the keywords of all ids that end with the digits of id. It reports false if id is not
// the end of an id.
func endPrefix(id string) (keyword, bool) {
	if !journal.IsID(id) {
		return "", false
	}
	d := idtext.Digits(id)
	// The index has the last four bytes of each id in reverse. So take up to eight digits, rounded down to whole bytes.
	// IsID checked that they are hexadecimal.
	end, _ := hex.DecodeString(d[len(d)-min(8, len(d)&^1):])
	slices.Reverse(end)
	return keyword(byEnd + string(end)), true
}

// isScattered reports whether new rows of k fall all over the index, rather than at the end of a few keywords.
func (k keyword) isScattered() bool { return k[:1] == byEnd || k[:1] == byKey || k[:1] == byRun }

// nodeKeyword returns the keyword that indexes e under its node, if e is an unfinished run on a node or an undelivered
// cancel. Otherwise it returns "", as for a run that still waits in the registrars' queue.
func (e *Entry) nodeKeyword() keyword {
	switch {
	case e.IsOpen() && !e.IsWaiting():
		return nodeKeyword(e.Record.Run.Node.UUID)
	case e.isPending():
		return cancelKeyword(e.KeptCancel.Node.UUID)
	}
	return ""
}

// keywords returns the index terms under which e is found. e may be nil. Entries that are no longer needed (Released)
// have none, because they are read only by id. The term from endKeyword lets users search by the last digits of an id.
func (e *Entry) keywords() (all []keyword) {
	if e == nil {
		return nil
	}
	switch {
	case e.Record != nil:
		r := &e.Record.Run
		all = append(ownerKeywords(r.By), hashedKeyword(byState, e.State()))
		if r.Label != "" {
			all = append(all, hashedKeyword(byLabel, r.Label))
		}
		if r.Batch != (identity.UUID{}) {
			all = append(all, hashedKeyword(byBatch, string(r.Batch[:])))
		}
		// These terms find all runs that a job started, directly or through other jobs.
		for _, id := range r.Ancestors.IDs() {
			all = append(all, hashedKeyword(byTree, string(id[:])))
		}
		all = append(e.sortedKeywords(all), endKeyword(r.ID))
		// Only an unfinished run on a node has this keyword.
		if on := e.nodeKeyword(); on != "" {
			all = append(all, on)
		}
		if e.IsStep() {
			all = append(all, byStep)
		}
		// A repeated request finds the run by its idempotency key, if it has one.
		if key := e.Record.Key; key != (journal.Hash{}) {
			all = append(all, hashedKeyword(byKey, string(key[:])))
		}
	case e.Event != nil, e.IsSummary():
		// An event is found by the ids of what it concerns, such as a call, a cancel or a trace.
		for _, id := range e.Subjects() {
			all = append(all, endKeyword(id))
		}
	// This is the record of a failed call.
	case e.IsCall():
		all = e.callKeywords()
	case e.Note != nil:
		// A note is queue state other than a run. It is pinned while the queue needs it, and a new leader must then be
		// able to list it.
		if e.IsPinned() {
			all = []keyword{byNote}
		}
	// This is a kept cancel.
	case e.isPending():
		all = []keyword{cancelKeyword(e.KeptCancel.Node.UUID)}
	// The only kind left is the claim of an idempotency key.
	case !e.Released:
		all = []keyword{hashedKeyword(byKey, string(e.Claim.Key[:])), claimKeyword(e.Claim.Run)}
	}
	return all
}

// Subjects returns the ids under which e is found, if it is an event or the summary of a cancel.
func (e *Entry) Subjects() [][16]byte {
	switch {
	case e.IsSummary():
		return [][16]byte{e.Note.List}
	case e.Event != nil:
		return subjectsOf(e.Event)
	}
	return nil
}

// subjectsOf returns the non-zero ids under which `tandem explain` finds the event e: those of its context, its cancel
// (Wave) and its trace. The cancel of an actor and the end of a run are also found by e.Actor. A context is one call or
// stream between two actors, and its opener is the one that started it.
func subjectsOf(e *journal.Event) [][16]byte {
	ids := [][16]byte{e.Context, e.Wave, e.Trace}
	switch {
	// The end of a context is also found by its opener, which may be a request. That is Actor if e.Opener is set.
	case e.Kind == journal.ActorCanceled, e.Kind == journal.RunEnded, e.Kind == journal.ContextEnded && e.Opener:
		ids = append(ids, e.Actor.UUID)
	// Otherwise the opener is Peer. A process without a context belongs to an actor, which Peer names.
	case e.Kind == journal.ContextEnded, e.Kind == journal.ProcessStep && e.Context == identity.UUID{}:
		ids = append(ids, e.Peer.UUID)
	}
	return slices.DeleteFunc(ids, func(id [16]byte) bool { return id == [16]byte{} })
}
