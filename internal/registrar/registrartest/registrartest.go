// Package registrartest starts a whole registrar for a test. Unlike that of package clustertest, it keeps a history and
// the queue of runs.
package registrartest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

// Start starts a registrar on free local ports until the test ends, and returns the URL at which nodes join it.
func Start(t testing.TB) (url string) {
	t.Helper()
	return StartWithKeys(t, "")
}

// StartWithKeys starts a registrar that uses the keys in dir, or none if dir is empty. It waits until the registrar is
// ready, and returns the URL at which nodes join. The registrar listens on free local ports, and stops when the test
// ends.
func StartWithKeys(t testing.TB, dir string) (url string) {
	t.Helper()
	const free = "127.0.0.1:0"
	urls := make(chan string, 1)
	// Fresh says that the cluster is new, so the registrar need not wait for earlier leases to expire.
	cfg := daemon.Config{HTTP: free, NATSListen: free, Gossip: free, Keys: dir, Fresh: true, StopGrace: time.Minute}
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
	// Cleanups run in reverse order, so stop comes first.
	t.Cleanup(running.Wait)
	t.Cleanup(stop)
	url, ok := <-urls
	if !ok {
		t.Fatal("the registrar has not started")
	}
	return url
}
