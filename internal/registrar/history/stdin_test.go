package history

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Registrars of earlier releases have stored such records.
func TestHistory_showsNoStandardInputThatItHas(t *testing.T) {
	inWorld(t, func(w *world) {
		const arg, want = `{"args":["shop"],"stdin":"secret"}`, `{"args":["shop"],"stdin":"(not kept)"}`
		r, node := w.named(names[0]), identity.NodeID{Name: "gone", UUID: identity.New()}
		run := journal.Run{ID: identity.New(), Node: node, State: journal.RunOK, Since: time.Now(), Ended: time.Now(), Summary: arg}
		w.check(r.entries.Write(w.Context(), entries(&store.Entry{Record: &journal.RunRecord{Run: run, Args: []byte(arg)}, Source: store.FromReport})))
		w.pass(time.Second)
		if record, _ := r.Record(run.ID); record == nil || string(record.Args) != want || record.Run.Summary != want {
			w.Errorf("its record is %+v", record)
		}
		if list := r.Page(journal.RunQuery{Limit: 1, Private: true}); len(list.Runs) != 1 || list.Runs[0].Summary != want {
			w.Errorf("the list is %+v", list)
		}
	})
}
