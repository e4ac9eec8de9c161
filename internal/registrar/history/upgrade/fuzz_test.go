package upgrade

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

func FuzzQuestion_getsValidEntries(f *testing.F) {
	file, bus := store.Open(store.Config{Dir: f.TempDir()}), transport.NewMemory().Attach()
	defer file.Close()
	defer bus.Close()
	id := identity.UUID{15: 1}
	run := &store.Entry{Record: &journal.RunRecord{Run: journal.Run{ID: id, By: "alice", State: journal.RunRunning}}}
	if err := file.Write(f.Context(), []*store.Entry{run}); err != nil {
		f.Fatal(err)
	}
	p := New(Config{File: file, Bus: bus, Sync: func(context.Context) error { return nil }})
	f.Add(store.Marshal(question{Changes: new(cursor), Get: []identity.UUID{id, {1}}}))
	f.Add(store.Marshal(question{Runs: &journal.RunQuery{By: "alice", States: journal.RunUnknown, Limit: 3}}))
	f.Add(store.Marshal(question{Whole: "000001", Has: []store.Change{{ID: id}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		var q question
		if store.Unmarshal(data, &q) != nil {
			return
		}
		var a answer
		if err := store.Unmarshal(p.answer(q).encode(4<<10), &a); err != nil || len(store.Valid(a.Entries)) != len(a.Entries) {
			t.Errorf("got %+v, %v", a, err)
		}
	})
}
