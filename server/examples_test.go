//go:build unix

package server_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/server"
)

func TestExampleJobs_retriesAndSchedules(t *testing.T) {
	t.Parallel()
	node := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort}).Node()
	noError(t, startJobs(t.Context(), node))
	jobs := node.Named("jobs")
	testkit.Eventually(t, "a mail in the second attempt, a cleanup and its schedule", func() bool {
		done := cluster.RunFilter{States: []string{"ok"}}
		mails, cleanups := must.Get(Mail.Runs(t.Context(), jobs, done)), must.Get(Cleanup.Runs(t.Context(), jobs, done))
		isRetried := len(mails) == 1 && mails[0].Attempt == 2
		return isRetried && len(cleanups) > 0 && len(must.Get(Cleanup.Schedules(t.Context(), jobs))) == 1
	})
}

func TestExampleOutbox_queuesEachCommittedRowOnce(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db := must.Get(sql.Open("pgx", pgtest.URL(t)))
	t.Cleanup(func() { noError(t, db.Close()) })
	exec := func(statement string) { must.Get(db.ExecContext(ctx, statement)) }
	exec(createOutbox)
	node := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort}).Node()
	const echo = cluster.Func[MailArgs, string]("echo")
	jobs := must.Get(node.Spawn(ctx, "jobs", echo.Serve(func(_ context.Context, a MailArgs) (string, error) { return a.To, nil })))
	add := func(f cluster.Func[MailArgs, string], to string, end func(*sql.Tx) error) {
		tx := must.Get(db.BeginTx(ctx, nil))
		noError(t, errors.Join(queueTx(ctx, tx, f, MailArgs{To: to}), end(tx)))
	}
	results := func() (all []string) {
		for _, info := range must.Get(echo.Runs(ctx, jobs, cluster.RunFilter{})) {
			all = append(all, must.Get(must.Get(echo.FindRun(ctx, jobs, info.ID)).Wait(testkit.Soon(t))))
		}
		return slices.Sorted(slices.Values(all))
	}

	// One relay dies after its claim, and one before it has deleted its row. The run of the second ends meanwhile.
	add(echo, "claimed", (*sql.Tx).Commit)
	exec(claimRow)
	add(echo, "queued", (*sql.Tx).Commit)
	exec(`CREATE TABLE pin (id uuid REFERENCES outbox); INSERT INTO pin SELECT id FROM outbox`)
	if err := relayRow(ctx, db, jobs); err == nil {
		t.Fatal("the row was deleted")
	}
	testkit.Eventually(t, "the run of the row that is left", func() bool { return slices.Equal(results(), []string{"queued"}) })
	exec(`DROP TABLE pin; UPDATE outbox SET due = now()`)

	exec(`INSERT INTO outbox (kind, arg) VALUES ('damaged', '{')`)
	add(echo, "rolled back", (*sql.Tx).Rollback)
	add(echo, "a", (*sql.Tx).Commit)
	add(echo, "b", (*sql.Tx).Commit)
	var relays sync.WaitGroup
	defer relays.Wait()
	relaying, stop := context.WithCancel(ctx)
	defer stop()
	for range 3 {
		relays.Go(func() {
			if err := relay(relaying, db, jobs); !errors.Is(err, context.Canceled) {
				t.Errorf("the relay ends with %v", err)
			}
		})
	}
	testkit.Eventually(t, "one run for each committed row, and only the refused row left", func() bool {
		var left string
		noError(t, db.QueryRowContext(ctx, `SELECT coalesce(string_agg(kind, ','), '') FROM outbox`).Scan(&left))
		return left == "damaged" && slices.Equal(results(), []string{"a", "b", "claimed", "queued"})
	})
}
