package gateway

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// failSlowly fails when its caller has had time to learn that it has begun.
func failSlowly(context.Context, int) (int, error) {
	<-time.After(lendRound)
	return 0, errors.New("not this time")
}

func TestLend_theOnlyWorkerServesRetriesPredecessorsAndTrees(t *testing.T) {
	slow(t)
	var served atomic.Pointer[pool.Pool]
	w := newRegistered(t, Config{Insecure: true}, manager.WithPools(func(identity.UUID) *pool.Pool { return served.Load() }))
	waits, err := lend.Provide(w.near, w.manager.TakeLent)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(waits.Close)
	l := w.serveLender(pool.Config{Name: "lender", Owner: "shop", Workers: 1, Calls: []string{"lender"}, Waits: waits})
	served.Store(l.pool)
	b := l.borrow("")
	add := func(endpoint, header string) string {
		return b.state(202, "POST /v1/actors/lender/"+endpoint, "1", b.auth, header, "X-Tandem-Retry-Delay: 1ms").ID.String()
	}
	b.expect(200, `"error":{`, "GET /v1/runs/"+add("flaky", "X-Tandem-Retries: 1")+"?wait=20s", "", b.auth)
	last := add("echo", queued)
	for range 2 {
		last = add("echo", "X-Tandem-After: "+last)
	}
	b.expect(200, `"result":1`, "GET /v1/runs/"+last+"?wait=20s", "", b.auth)
	b.expect(200, `"over":true`, "GET /v1/runs/"+add("echo", queued)+"?tree=true&wait=20s", "", b.auth)
	b.finish("return")

	b = l.borrow("", "Authorization: Bearer shop~local") // Only a job for the owner has groups and batches.
	defer b.finish("return")
	add("echo", "X-Tandem-Group: g")
	b.expect(200, `"result":1`, "GET /v1/runs/"+add("echo", "X-Tandem-Group: g")+"?wait=20s", "", b.auth)
	addBatch := func() string {
		batch := identity.New().String()
		add("echo", "X-Tandem-Batch: "+batch)
		return batch
	}
	b.expect(200, `"result":1`, "GET /v1/runs/"+add("echo", "X-Tandem-After: "+addBatch())+"?wait=20s", "", b.auth)
	for _, route := range []string{"/v1/batches/", "/v1/runs?batch="} {
		polled := route + addBatch()
		testkit.Eventually(t, polled+" succeeds", func() bool {
			_, got := b.do("GET", polled, "", b.auth)
			return strings.Contains(got, `"state":"ok"`)
		})
	}
}
