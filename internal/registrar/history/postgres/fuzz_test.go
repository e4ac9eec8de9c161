package postgres

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func FuzzRow_canBeWrittenAgain(f *testing.F) {
	record := &journal.RunRecord{Run: journal.Run{ID: identity.UUID{1}, By: "alice/a", Label: "\x00\xff"}, Args: []byte("1")}
	for _, e := range []*store.Entry{
		{Record: record},
		{Event: &journal.Event{Seq: 1, Reason: "why"}},
		{Claim: &journal.Claim{Key: journal.Hash{1}}},
		keptCancel(),
		{Record: record, Cancel: &queue.Cancel{Kill: true}},
		store.Withdrawal(&record.Run),
		{Note: &store.Note{Kind: store.NotePart, Data: []byte("part")}},
		store.CallEntry(record),
	} {
		head, body := encode(e)
		f.Add(head, body)
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		s := stored{head: first, hasBody: len(second) > 0}
		if s.hasBody {
			s.body = second
		}
		e, err := s.entry()
		if err != nil {
			return
		}
		values := newTable()
		row{Entry: e}.addTo(values)
		for i, a := range values.arrays {
			if a.len != 1 {
				t.Fatalf("the column %s has %d values", columns[i].name, a.len)
			}
			if got := string(a.data[4:]); columns[i].typ == "text" && (!utf8.ValidString(got) || strings.Contains(got, "\x00")) {
				t.Errorf("PostgreSQL refuses %q for the column %s", got, columns[i].name)
			}
		}
		s.head, s.body = encode(e)
		if _, err := s.entry(); err != nil {
			t.Error(err)
		}
	})
}
