package main

import (
	"database/sql"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// start returns the counter "k" on a new node, and its empty database.
func start(t *testing.T) (*cluster.Portal, *sql.DB) {
	t.Helper()
	db := must.Get(open(t.Context(), pgtest.URL(t)))
	node := must.Get(cluster.Start(t.Context(), cluster.Config{Kinds: []cluster.Kind{counters(db)}}))
	t.Cleanup(func() {
		if err := errors.Join(node.Close(), db.Close()); err != nil {
			t.Error(err)
		}
	})
	return node.Entity("counter", "k"), db
}

func add(t *testing.T, counter *cluster.Portal, n, want int) {
	t.Helper()
	if sum, err := Add.Call(testkit.Soon(t), counter, n); sum != want || err != nil {
		t.Fatalf("got %d, %v; want %d", sum, err, want)
	}
}

func TestCounter_loadsAgainAfterAFailedSave(t *testing.T) {
	t.Parallel()
	counter, db := start(t)
	add(t, counter, 1, 1)
	must.Get(db.ExecContext(t.Context(), "ALTER TABLE counters ADD CHECK (sum < 100)"))
	if _, err := Add.Call(testkit.Soon(t), counter, 100); err == nil {
		t.Fatal("a failed save is confirmed")
	}
	// A save may also take effect although it returns an error.
	must.Get(db.ExecContext(t.Context(), "UPDATE counters SET sum = 10"))
	add(t, counter, 1, 11)
}

func TestCounter_shutsOutItsPredecessor(t *testing.T) {
	t.Parallel()
	counter, db := start(t)
	ctx := testkit.Soon(t)
	add(t, counter, 1, 1)
	var old uint64
	if err := errors.Join(db.QueryRowContext(ctx, "SELECT fence FROM counters").Scan(&old), counter.Cancel(ctx, nil)); err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Func[int, int]("only-load").Call(ctx, counter, 0); !errors.Is(err, cluster.ErrNoEndpoint) {
		t.Fatal(err)
	}
	for statement, args := range map[string][]any{load: {"k", old}, save: {"k", old, 99}} {
		if err := db.QueryRowContext(ctx, statement, args...).Scan(new(int)); !errors.Is(err, sql.ErrNoRows) {
			t.Errorf("%s: got %v with the old fence, want no row", statement, err)
		}
	}
	add(t, counter, 1, 2)
}
