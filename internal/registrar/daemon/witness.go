package daemon

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/statedir"
)

const (
	witnessFile    = "node-ports" // In the state directory.
	witnessTimeout = time.Second  // For a port to accept or refuse a connection.
	maxPings       = 256          // How many nodes are pinged in one round.
	maxPingTries   = 30           // How often one node is pinged.
)

// A witness implements [history.Witness] by the ports of nodes in the ring. A frozen process still has its port, and a
// host that is down or cut off does not answer. Only if a port that has answered now refuses connections, or another
// node has it, has the process ended.
type witness struct {
	members func() []discovery.RingMember
	nodes   func() []discovery.NodeRecord
	ping    func(id identity.UUID, addr string) bool
	file    *statedir.File // Nil without a state directory. A node may die while the registrar is away.
	log     *slog.Logger
	tries   map[identity.UUID]int // The pings of nodes that have not answered. Only Watch uses it.

	mu      sync.Mutex // Guards what follows.
	ports   map[identity.UUID]string
	holders map[string]identity.UUID // The live process at each address.
}

// newWitness returns the witness of r.
func (r *registrar) newWitness() *witness {
	w := &witness{members: r.ring.Members, nodes: r.discovery.Nodes, ping: r.ring.PingAt, log: r.cfg.Logger}
	w.load(r.cfg.StateDir)
	return w
}

// load sets w up with the ports that an earlier start has saved in dir. Without them, runs only stay unknown, so errors
// are logged.
func (w *witness) load(dir string) {
	w.ports, w.tries = make(map[identity.UUID]string), make(map[identity.UUID]int)
	if dir == "" {
		return
	}
	state, err := statedir.Open(dir)
	var data []byte
	if err == nil {
		w.file = state.File(witnessFile)
		data, err = w.file.Load()
	}
	if err == nil && data != nil {
		err = json.Unmarshal(data, &w.ports)
	}
	w.report(err)
}

func (w *witness) report(err error) {
	if err != nil {
		// Log: The file `node-ports` in `--state-dir` cannot be read or written. If a node dies while this registrar is
		// away, its runs stay `unknown`.
		w.log.Warn("ports of nodes not kept", slog.Any("error", err))
	}
}

// Watch implements [history.Witness].
func (w *witness) Watch(nodes map[identity.UUID]string) {
	w.mu.Lock()
	before := w.ports
	w.mu.Unlock()
	named, holders := maps.Clone(nodes), make(map[string]identity.UUID)
	for _, n := range w.nodes() { // Nodes of earlier releases name their addresses only as guests.
		if _, isWatched := nodes[n.Node.UUID]; isWatched && n.GuestAddr != "" && n.State == discovery.StateUp {
			named[n.Node.UUID] = n.GuestAddr
		}
	}
	ports := maps.Clone(before)
	maps.DeleteFunc(ports, func(id identity.UUID, _ string) bool { _, isWatched := nodes[id]; return !isWatched })
	for _, m := range w.members() {
		if _, isWatched := nodes[m.ID]; isWatched {
			ports[m.ID] = m.Addr
		}
		holders[m.Addr] = m.ID
	}
	maps.Copy(ports, w.answering(named, ports))
	for id, addr := range named {
		if addr != "" && ports[id] == addr {
			holders[addr] = id
		}
	}
	w.mu.Lock()
	w.ports, w.holders = ports, holders
	w.mu.Unlock()
	if w.file != nil && !maps.Equal(ports, before) {
		data, _ := json.Marshal(ports) // All of its types can be encoded.
		w.report(w.file.Save(data))
	}
}

// answering pings the nodes without a known port at the addresses that they have named, and returns those that answer.
// An address may belong to another machine here, as a loopback address does.
func (w *witness) answering(named, known map[identity.UUID]string) map[identity.UUID]string {
	maps.DeleteFunc(w.tries, func(id identity.UUID, _ int) bool { return named[id] == "" || known[id] != "" })
	var mu sync.Mutex // Guards reached.
	reached := make(map[identity.UUID]string)
	var pinging sync.WaitGroup
	pings := 0
	for id, addr := range named {
		if _, err := netip.ParseAddrPort(addr); err != nil || known[id] != "" || w.tries[id] >= maxPingTries || pings == maxPings {
			continue
		}
		pings, w.tries[id] = pings+1, w.tries[id]+1
		pinging.Go(func() {
			if w.ping(id, addr) {
				mu.Lock()
				defer mu.Unlock()
				reached[id] = addr
			}
		})
	}
	pinging.Wait()
	return reached
}

// HasEnded implements [history.Witness].
func (w *witness) HasEnded(ctx context.Context, node identity.UUID) bool {
	w.mu.Lock()
	addr := w.ports[node]
	holder, isHeld := w.holders[addr]
	w.mu.Unlock()
	if addr == "" {
		return false
	}
	return isHeld && holder != node && w.ping(holder, addr) || refuses(ctx, addr)
}
