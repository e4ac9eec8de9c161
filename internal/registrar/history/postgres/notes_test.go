package postgres

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestNote_newKindsAreListedRestoredAndExpired(t *testing.T) {
	t.Parallel()
	s, url := openUnpruned(t, Config{Age: time.Hour})
	list := journal.TraceID(identity.New())
	var notes []*store.Entry
	for range 2 {
		call := store.CallEntry(&journal.RunRecord{Run: journal.Run{ID: identity.New(), By: "bob", State: journal.RunFailed}})
		summary := store.SummaryEntry(list, time.Now().Truncate(time.Second), []byte(identity.New().String()))
		notes = append(notes, call, summary)
	}
	write(t, s, notes...)

	var backup bytes.Buffer
	check(t, s.Backup(t.Context(), &backup, store.Backup{}))
	copied := pgtest.URL(t)
	from := func(yield func(*store.Entry) error) (store.Backup, error) {
		return store.Read(t.Context(), &backup, yield)
	}
	_, _, err := Restore(t.Context(), address(t, copied), from, false)
	check(t, err)
	for name, s := range map[string]*Store{"original": s, "restored": open(t, copied, Config{})} {
		calls, _, err := s.Calls(t.Context(), journal.RunQuery{By: "bob", Limit: 10})
		check(t, err)
		summaries, err := s.Events(t.Context(), list.String(), 10)
		check(t, err)
		if len(calls) != 2 || len(summaries) != 2 {
			t.Errorf("the %s store lists %d calls and %d summaries, want 2 of each", name, len(calls), len(summaries))
		}
		for _, e := range notes {
			if diff := cmp.Diff(e.Note, read(t, s, e).Note); diff != "" {
				t.Errorf("the %s store has changed a note: %s", name, diff)
			}
		}
	}

	pgtest.Exec(t, url, `UPDATE tandem_entries SET changed = changed - interval '2 hours'`)
	prune(t, s)
	for _, e := range notes {
		if read(t, s, e) != nil {
			t.Errorf("%+v has not expired", e.Note)
		}
	}
}
