package upgrade

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

func TestAnswer_offersNoFailedCallsToCopy(t *testing.T) {
	t.Parallel()
	file, bus := store.Open(store.Config{Dir: t.TempDir()}), transport.NewMemory().Attach()
	defer file.Close()
	defer bus.Close()
	run := &store.Entry{Record: &journal.RunRecord{Run: journal.Run{ID: identity.New(), State: journal.RunOK}}}
	call := store.CallEntry(&journal.RunRecord{Run: journal.Run{ID: identity.New(), State: journal.RunFailed}})
	if err := file.Write(t.Context(), []*store.Entry{call, run}); err != nil {
		t.Fatal(err)
	}
	p := New(Config{File: file, Bus: bus, Sync: func(context.Context) error { return nil }})
	if got := p.answer(question{Changes: new(cursor)}).Changes; len(got) != 1 || got[0].ID != run.ID() {
		t.Errorf("the changes are %v, want only that of the run %v", got, run.ID())
	}
}
