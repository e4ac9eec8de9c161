package main

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// Add adds a number to a counter, and returns the sum when it is saved.
const Add = cluster.Func[int, int]("add")

const (
	createTable = `CREATE TABLE IF NOT EXISTS counters (key text PRIMARY KEY, fence bigint NOT NULL, sum bigint NOT NULL)`

	// Neither statement returns a row if a newer actor has loaded the key.
	load = `INSERT INTO counters (key, fence, sum) VALUES ($1, $2, 0)
		ON CONFLICT (key) DO UPDATE SET fence = $2 WHERE counters.fence <= $2 RETURNING sum`
	save = `UPDATE counters SET sum = $3 WHERE key = $1 AND fence = $2 RETURNING sum`
)

func counters(db *sql.DB) cluster.Kind {
	serve := func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
		key := cluster.Key(ctx)
		fence, _ := cluster.Fence(ctx)
		var sum int
		if err := db.QueryRowContext(ctx, load, key, fence).Scan(&sum); err != nil {
			return nil, fmt.Errorf("load %q: %w", key, err)
		}
		return new(cluster.Mailbox).Serve(Add.Serve(func(ctx context.Context, n int) (int, error) {
			saving, stop := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second) // A cancel does not interrupt it.
			defer stop()
			if err := db.QueryRowContext(saving, save, key, fence, sum+n).Scan(&sum); err != nil {
				cluster.EndAfterTurn(ctx) // The next call loads what the database really has.
				return 0, fmt.Errorf("save %q: %w", key, err)
			}
			return sum, nil
		})), nil
	}
	return cluster.Kind{Name: "counter", Allow: cluster.AllowAll, Serve: serve}
}
