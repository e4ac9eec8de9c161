package postgres

import (
	"compress/gzip"
	"crypto/sha256"
	"io"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// The file is from pg_dump --inserts, without the name of the schema. A server of release 0.7.0 (fc6a13c2) has written the
// tables, with the work that clustertest/queue_stored_test.go describes. Never change it.
func TestStore_opensTheTablesOfARelease(t *testing.T) {
	t.Parallel()
	file := must.Get(os.Open("testdata/fc6a13c2.sql.gz"))
	defer file.Close()
	url := pgtest.URL(t)
	pgtest.Exec(t, url, string(must.Get(io.ReadAll(must.Get(gzip.NewReader(file)))))+`
		UPDATE tandem_entries SET changed = now();
		UPDATE tandem_term SET renewed = '-infinity';
		UPDATE tandem_meta SET server = '', origin = concat_ws('/', (pg_control_system()).system_identifier, oid, 'tandem_entries'::regclass::oid)
		FROM pg_database WHERE datname = current_database()`)
	s := open(t, url, cluster("a3cbd791"))

	found, _, err := s.Runs(t.Context(), journal.RunQuery{Limit: 100}, func(*store.Entry) bool { return true })
	check(t, err)
	states := make(map[string]string)
	for _, e := range found {
		e = read(t, s, e)
		states[e.Record.Run.Label] += e.Record.Run.State + ";"
		if e.Restored || e.IsWaiting() && len(e.Waiting.Request) == 0 {
			t.Errorf("the run %s is on hold, or has lost its request", e.Record.Run.Label)
		}
	}
	calls, _, err := s.Calls(t.Context(), journal.RunQuery{By: "ann", Limit: 10})
	check(t, err)
	for _, call := range calls {
		states["calls"] += call.Reason + ";"
	}
	want := map[string]string{
		"finished": "ok;", "keyed": "ok;", "floats": "ok;", "large": "ok;", "failed": "error;", "canceled": "canceled;",
		"dropped": "canceled;canceled;", "undelivered": "running;", "calls": "exit status 1;exit status 4;",
		"waiting": "queued;", "waiting-floats": "queued;", "delayed": "queued;", "reminder": "queued;", "chained": "queued;", "after-large": "queued;",
	}
	if diff := cmp.Diff(want, states); diff != "" {
		t.Error(diff)
	}

	list := sha256.Sum256([]byte("cancels of ann"))
	summaries, err := s.Events(t.Context(), journal.TraceID(list[:]).String(), 10)
	if len(summaries) < 2 || !summaries[0].IsSummary() {
		t.Errorf("the summaries of two cancels are %v, with the error %v", summaries, err)
	}
	term, schedules := lead(t, s), 0
	defer term.Close()
	check(t, term.Open(t.Context(), func(e *store.Entry) {
		if e.IsNote(store.NoteSchedule) {
			schedules++
		}
	}))
	if schedules != 2 {
		t.Errorf("it has %d schedules, want 2", schedules)
	}
}
