package gateway

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// startWithEntries starts a registrar whose store has entries, and returns the URL at which nodes join.
func startWithEntries(t *testing.T, entries ...*store.Entry) (url string) {
	t.Helper()
	const free = "127.0.0.1:0"
	cfg := daemon.Config{HTTP: free, NATSListen: free, Gossip: free, Fresh: true, StateDir: t.TempDir()}
	file := store.Open(store.Config{Dir: cfg.StateDir})
	if err := errors.Join(file.Write(t.Context(), entries), file.Close()); err != nil {
		t.Fatal(err)
	}
	urls := make(chan string, 1)
	cfg.Ready = func(r daemon.Ready) error {
		urls <- r.NATSURL
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		defer close(urls)
		if err := daemon.Registrar(ctx, cfg); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { stop(); running.Wait() })
	return <-urls
}

func TestRuns_startNothingWithTheKeyOfAStoredClaim(t *testing.T) {
	t.Parallel()
	var spec job.Spec
	spec.SetKey("alice", "night", queue.RequestHashes{{1}})
	claim := &journal.Claim{Key: spec.Key, Run: identity.New(), Owner: "alice", Attempt: identity.New()}
	w := newAt(t, startWithEntries(t, &store.Entry{Claim: claim}), "", Config{Tokens: people(t)})
	for _, how := range []string{"Prefer: respond-async", queued} {
		w.expect(409, claim.Run.String(), "POST /v1/actors/math/double", "21", how, "Idempotency-Key: night", as("alice"))
	}
	if list := w.list("", as("alice")); len(list.Runs) > 0 {
		t.Errorf("alice has the runs %+v", list.Runs)
	}
}
