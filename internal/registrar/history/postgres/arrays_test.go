package postgres

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestWrite_givesEachColumnItsValue(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	begun := time.Date(1999, 12, 31, 23, 59, 59, 123456000, time.UTC)
	run := journal.Run{
		ID: identity.New(), By: "alice/bob/x", Actor: identity.ActorID{Name: "farm"}, Endpoint: "job", Label: "a\x00b", Group: "g",
		Node: identity.NodeID{Name: "n", UUID: identity.UUID{15: 1}}, Batch: identity.UUID{15: 2}, Priority: -3,
		State: journal.RunFailed, Reason: "why", Exit: new(0), Begun: begun, Ended: begun.AddDate(30, 0, 0),
	}
	bare := journal.Run{ID: identity.New(), State: journal.RunQueued}
	check(t, s.Write(t.Context(), []*store.Entry{
		{Record: &journal.RunRecord{Run: run}, Source: store.FromReport}, {Record: &journal.RunRecord{Run: bare}, Source: store.FromReport},
	}))
	const sql = `
		SELECT string_agg((pinned, state, account, subaccount, label, right(batch::text, 1), right(node::text, 1), owner, actor, endpoint,
			node_name, group_name, priority, begun AT TIME ZONE 'UTC', ended AT TIME ZONE 'UTC', exit_status, reason)::text, ' ' ORDER BY pinned)
		FROM tandem_entries WHERE kind = 'run'`
	const want = "(f,error,alice,alice/bob,a\uFFFDb,2,1,alice/bob/x,farm,job,n,g,-3," +
		`"1999-12-31 23:59:59.123456","2029-12-31 23:59:59.123456",0,why) (t,queued,"",,,,,,,,,,0,,,,)`
	if got := pgtest.Exec(t, url, sql); got != want {
		t.Errorf("the rows are\n%s, want\n%s", got, want)
	}
}
