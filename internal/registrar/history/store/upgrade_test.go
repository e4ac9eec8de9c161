package store

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

var summaryList = journal.TraceID{1, 2, 3, 15: 4}

func summary() *Entry { return SummaryEntry(summaryList, time.Now(), []byte(identity.New().String())) }

func TestUpgrade_readsTheNotesOfRelease070(t *testing.T) {
	t.Parallel()
	record := &journal.RunRecord{Run: journal.Run{ID: identity.New(), By: "alice/ci", State: journal.RunFailed}}
	id, data := queue.CallID(record.Run.ID), Marshal(record)
	at := time.Unix(1e9, 0)
	sum := sha256.Sum256([]byte("{}"))
	node := identity.NodeID{Name: "history", UUID: identity.UUID(sum[:])}
	event := &Entry{Node: node, Event: &journal.Event{
		Kind: "cancel_summary", Time: at, Trace: summaryList, Cause: "{}",
		Canceller: identity.ActorID{Name: "history", UUID: node.UUID, Node: node}, Reason: "it was idle",
	}}
	for _, c := range []struct {
		written, stored *Entry
		meant           Note
	}{
		{
			CallEntry(record), &Entry{Note: &Note{ID: id, Kind: 4, Owner: "\x01alice/ci", Data: data}},
			Note{ID: id, Kind: 14, Expiry: 3, Owner: "alice/ci", Data: data},
		},
		{
			SummaryEntry(summaryList, at, []byte("{}")), event,
			Note{ID: event.ID(), Kind: 15, Expiry: 2, List: summaryList, Changed: at, Data: []byte("{}")},
		},
	} {
		key := c.stored.ID()
		got := decode(key[:], append(header{}.bytes(), sealWithCRC(c.stored)...))
		got.Note.Changed, c.meant.Changed = got.Note.Changed.UTC(), c.meant.Changed.UTC()
		if diff := cmp.Diff(&c.meant, got.Note); diff != "" || !got.IsValid() {
			t.Errorf("a note of the kind %d is read differently: %s", c.meant.Kind, diff)
		}
		if got.Version() != c.stored.Version() || got.owner() != c.written.owner() || !cmp.Equal(got.keywords(), c.written.keywords()) {
			t.Errorf("the two forms of the kind %d have different versions, owners or keywords", c.meant.Kind)
		}
	}
}

func TestNote_newKindsAreListedRestoredAndExpired(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Age: time.Hour})
		unknown := &Entry{Note: &Note{ID: identity.New(), Kind: 200, Expiry: 200}}
		aging := []*Entry{failedCall("bob"), failedCall("bob"), summary(), summary(), unknown}
		kept := &Entry{Note: &Note{ID: identity.New(), Kind: 200}}
		mustWrite(t, s, append(aging, kept)...)
		dir, _ := restoredDir(t, backupOf(t, s))
		stores := map[string]*Store{"original": s, "restored": open(t, Config{Dir: dir, Age: time.Hour})}
		for name, s := range stores {
			calls, _ := s.Calls(journal.RunQuery{By: "bob", Limit: 10})
			if summaries := s.Events(summaryList.String(), 10); len(calls) != 2 || len(summaries) != 2 {
				t.Errorf("the %s store lists %d calls and %d summaries, want 2 of each", name, len(calls), len(summaries))
			}
			for _, e := range aging {
				if diff := cmp.Diff(e.Note, s.Get(e.ID()).Note); diff != "" {
					t.Errorf("the %s store has changed a note: %s", name, diff)
				}
			}
		}
		pass(3 * time.Hour)
		for name, s := range stores {
			if left := countKept(s, aging); left != 0 || s.Head(kept.ID()) == nil {
				t.Errorf("the %s store has %d expired notes, or lacks the one that is not released", name, left)
			}
		}
	})
}

func TestNote_newKindsDisplaceNoRun(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: 2 * small})
		runs := fill(t, s, 2000, func() *Entry { return ended("alice", 0) })
		calls := fill(t, s, 200, func() *Entry { return failedCall("alice") })
		summaries := fill(t, s, 2000, func() *Entry { return summary() })
		if left := countKept(s, runs); left != len(runs) || countKept(s, summaries) == len(summaries) {
			t.Errorf("%d of %d runs are left, and %d summaries", left, len(runs), countKept(s, summaries))
		}
		if left := countKept(s, calls); left == 0 || int64(left)*2000 > CallShare(2*small) {
			t.Errorf("%d calls are left, want those that fit into their share", left)
		}
	})
}
