package journal

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/sleep"
)

// Limits of a search, in which a registrar asks all nodes on behalf of one node.
const (
	locateSearches = 64                     // How many searches run concurrently.
	locateAsks     = 16                     // How many nodes one search asks concurrently.
	locateWait     = 500 * time.Millisecond // How long one node may take to answer.
	locateAll      = 2 * time.Second        // How long a whole search may take.
)

// toAll is appended to the subject of a question to send it to all registrars instead of one.
const toAll = "_all"

// serveSearches answers requests on subject until stop is called, at most limit at a time. One registrar gets each
// request, unless it is sent to all. If search returns nil, there is no answer.
func serveSearches(bus Bus, subject string, limit int, search func(request []byte) []byte) (stop func(), err error) {
	var searches sync.WaitGroup
	var mu sync.Mutex // Guards stopped. A handler may still be running when its subscription has ended.
	stopped := false
	slots := make(chan struct{}, limit)
	handle := func(_, reply string, data []byte) {
		if reply == "" {
			return
		}
		request := string(data) // Copy data, because the search outlives this callback.
		// While all slots are taken, further requests queue in the connection. A slot is free after locateAll
		// at most.
		slots <- struct{}{}
		mu.Lock()
		defer mu.Unlock()
		if stopped {
			return
		}
		searches.Go(func() {
			defer func() { <-slots }()
			if answer := search([]byte(request)); answer != nil {
				_ = bus.Publish(reply, "", answer) // The node that asked has a deadline.
			}
		})
	}
	stopOne, err := bus.Subscribe(subject, "registrars", handle)
	if err != nil {
		return nil, err
	}
	stopAll, err := bus.Subscribe(subject+toAll, "", handle)
	if err != nil {
		stopOne()
		return nil, err
	}
	return func() {
		stopOne()
		stopAll()
		mu.Lock()
		stopped = true
		mu.Unlock()
		searches.Wait()
	}, nil
}

// How long a node waits for the registrar that got its question, before it asks all of them.
const (
	slowLookup = 250 * time.Millisecond
	slowSearch = locateWait + slowLookup
	askAgain   = time.Second // Between further tries.
)

// askRegistrars sends a question to one registrar, and returns the first answer. That registrar may be frozen, or the
// question lost. So after slow, and then every askAgain, it also asks all of them. It fails if the first request fails,
// which it does when ctx is done.
func askRegistrars(ctx context.Context, bus Bus, subject string, data []byte, slow time.Duration) ([]byte, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	other := make(chan []byte, 1)
	asking.Go(func() {
		for wait := slow; sleep.For(ctx, wait) == nil; wait = askAgain {
			asking.Go(func() {
				if answer, err := bus.Request(ctx, subject+toAll, data); err == nil {
					select {
					case other <- answer:
					default: // Another answer was faster.
					}
					stop()
				}
			})
		}
	})
	answer, err := bus.Request(ctx, subject, data)
	if err != nil && len(other) > 0 {
		return <-other, nil
	}
	return answer, err
}

// askAll returns the answers of nodes to q, and the nodes that gave none in time.
func askAll(bus Bus, subjects subjects, nodes []identity.NodeID, q question) (answers []*batch, silent []identity.NodeID) {
	ctx, stop := context.WithTimeout(context.Background(), locateAll)
	defer stop()
	request := must(encoder.Marshal(q))
	wait := locateWait
	if len(nodes) == 1 { // A single node delays no others, so it gets the whole time.
		wait = locateAll
	}
	var mu sync.Mutex // Guards the results.
	var asking errgroup.Group
	asking.SetLimit(locateAsks)
	for _, n := range nodes {
		asking.Go(func() error {
			limited, stop := context.WithTimeout(ctx, wait)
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
