package server_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

const createOutbox = `CREATE TABLE outbox (
	id   uuid PRIMARY KEY DEFAULT gen_random_uuid(),
	kind text NOT NULL,
	arg  text NOT NULL,
	due  timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX ON outbox (due)`

// queueTx has a run of f queued if tx commits.
func queueTx[Arg, Ret any](ctx context.Context, tx *sql.Tx, f cluster.Func[Arg, Ret], arg Arg) error {
	data, err := json.Marshal(arg)
	if err == nil {
		_, err = tx.ExecContext(ctx, `INSERT INTO outbox (kind, arg) VALUES ($1, $2)`, string(f), string(data))
	}
	return err
}

// claimRow hides one row from all relays for a minute.
const claimRow = `UPDATE outbox SET due = now() + interval '1 minute'
	WHERE id = (SELECT id FROM outbox WHERE due <= now() ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED)
	RETURNING id, kind, arg`

// relayRow moves one row to the queue. It returns sql.ErrNoRows if none is due.
func relayRow(ctx context.Context, db *sql.DB, jobs *cluster.Portal) error {
	ctx, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	var id, kind, arg string
	if err := db.QueryRowContext(ctx, claimRow).Scan(&id, &kind, &arg); err != nil {
		return err
	}
	f := cluster.Func[json.RawMessage, cluster.None](kind)
	if _, err := f.Queue(ctx, jobs, json.RawMessage(arg), cluster.RunOptions{ID: id}); err != nil {
		return fmt.Errorf("queue the row %s: %w", id, err)
	}
	_, err := db.ExecContext(ctx, `DELETE FROM outbox WHERE id = $1`, id)
	return err
}

// relay empties the outbox until ctx is done.
func relay(ctx context.Context, db *sql.DB, jobs *cluster.Portal) error {
	for ctx.Err() == nil {
		err := relayRow(ctx, db, jobs)
		if err == nil {
			continue
		}
		if !errors.Is(err, sql.ErrNoRows) && ctx.Err() == nil {
			slog.ErrorContext(ctx, "outbox is delayed", slog.Any("error", err))
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// An outbox queues a run if, and only if, a transaction commits.
func Example_outbox() {
	server.Main(server.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		if err := startJobs(ctx, node); err != nil {
			return err
		}
		db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
		if err != nil {
			return err
		}
		service.Defer(ctx, func(context.Context) error { return db.Close() })
		service.Go(ctx, func(ctx context.Context) error { return relay(ctx, db, node.Named("jobs")) })
		return nil
	})
}
