package broker

import (
	"maps"
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// minSweep is the least number of clients at which those that have left are looked for.
	minSweep = 1024
	// maxLinks is how many connections of other brokers are remembered, including those that have ended. Beyond that, all
	// are forgotten, and must prove themselves again when a link changes.
	maxLinks = 64 << 10
)

// admissions has the connections that were admitted, by their ids. The server asks again for all connections whenever a
// link changes, and their keys may have been replaced since.
type admissions struct {
	mu      sync.Mutex        // Guards what follows. It is not held during calls of the server.
	clients map[uint64]string // Their labels. It has fewer than sweepAt, which is twice the number of the last sweep.
	sweepAt int
	links   map[uint64]bool
}

// has reports whether a connection was admitted before.
func (a *admissions) has(id uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, isClient := a.clients[id]
	return isClient || a.links[id]
}

func (a *admissions) addLink(id uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.links == nil || len(a.links) >= maxLinks {
		a.links = make(map[uint64]bool)
	}
	a.links[id] = true
}

// addClient records an admitted client of s. Whenever their number has doubled, it forgets those that have left.
func (a *admissions) addClient(s *server.Server, id uint64, label string) {
	a.mu.Lock()
	if a.clients == nil {
		a.clients = make(map[uint64]string)
	}
	a.clients[id] = label
	isDue := len(a.clients) >= max(a.sweepAt, minSweep)
	a.mu.Unlock()
	if isDue {
		a.sweep(s)
	}
}

// sweep forgets the clients that have left s, and returns the others.
func (a *admissions) sweep(s *server.Server) map[uint64]string {
	a.mu.Lock()
	live := maps.Clone(a.clients)
	a.mu.Unlock()
	var left []uint64
	for id := range live {
		if s.GetClient(id) == nil {
			left = append(left, id)
			delete(live, id)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range left {
		delete(a.clients, id)
	}
	a.sweepAt = 2 * len(a.clients)
	return live
}

// Labels returns the labels of the clients that are connected now, each once. See [Access].
func (b *Broker) Labels() []string {
	if b.auth == nil {
		return nil
	}
	all := slices.Sorted(maps.Values(b.auth.admitted.sweep(b.server)))
	return slices.DeleteFunc(slices.Compact(all), func(label string) bool { return label == "" })
}

// Disconnect closes the connections of the clients with one of these labels. They will connect again, unless the
// [Doorman] now refuses them.
func (b *Broker) Disconnect(labels ...string) {
	if b.auth == nil || len(labels) == 0 {
		return
	}
	for id, label := range b.auth.admitted.sweep(b.server) {
		if label != "" && slices.Contains(labels, label) {
			_ = b.server.DisconnectClientByID(id) // It fails only if the client has just left.
		}
	}
}
