package journal

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// Limits of a search, in which a registrar asks all nodes on behalf of one node.
const (
	locateSearches = 64                     // How many searches run concurrently.
	locateAsks     = 128                    // How many nodes one search asks concurrently.
	locateWait     = 500 * time.Millisecond // How long one node may take to answer.
	locateAll      = 2 * time.Second        // How long a whole search may take.
	locateSlow     = 6 * time.Second        // The same with slow links. The node that has asked waits a little longer.
)

// How long a node waits for the registrar that got its question, before it asks all of them.
const (
	slowLookup = 250 * time.Millisecond
	slowSearch = locateWait + slowLookup
)

// askAll returns the answers of nodes to q, and the nodes that gave none in time. total is how many nodes the whole
// search may ask.
func askAll(bus Bus, subjects subjects, nodes []identity.NodeID, q question, total int) (answers []*batch, silent []identity.NodeID) {
	ctx, cancel := context.WithTimeout(context.Background(), locateSlow)
	defer cancel()
	ctx, stop := lag.WithTimeout(ctx, locateAll)
	defer stop()
	request := must.Get(encoder.Marshal(q))
	wait := locateWait
	if total == 1 { // A single node delays no others, so it gets the whole time.
		wait = locateAll
	}
	var mu sync.Mutex // Guards the results.
	var asking errgroup.Group
	asking.SetLimit(locateAsks)
	for _, n := range nodes {
		asking.Go(func() error {
			limited, stop := lag.WithTimeout(ctx, wait)
			defer stop()
			b, err := ask(limited, bus, subjects, n.UUID, request)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent = append(silent, n)
			} else {
				answers = append(answers, b)
			}
			return nil
		})
	}
	_ = asking.Wait() // Failures are in silent.
	return answers, silent
}
