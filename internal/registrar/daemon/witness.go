package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/statedir"
)

const (
	witnessFile    = "node-ports" // In the state directory.
	witnessTimeout = time.Second  // For a port to accept or refuse a connection.
	maxGuestPings  = 64           // How many guests are pinged in one round.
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

// load reads the ports that an earlier start has saved in dir. Without them, runs stay unknown, so errors are only logged.
func (w *witness) load(dir string) {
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
		w.log.Warn("ports of nodes not kept", slog.Any("error", err))
	}
}

// Watch implements [history.Witness].
func (w *witness) Watch(nodes []identity.UUID) {
	reached, holders := make(map[identity.UUID]string), make(map[string]identity.UUID)
	for _, m := range w.members() {
		reached[m.ID] = m.Addr
	}
	w.mu.Lock()
	before := w.ports
	w.mu.Unlock()
	ports := make(map[identity.UUID]string, len(nodes))
	for _, id := range nodes {
		ports[id] = before[id]
	}
	maps.Copy(reached, w.guests(ports))
	for id, addr := range reached {
		if _, isWatched := ports[id]; isWatched {
			ports[id] = addr
		}
		holders[addr] = id
	}
	maps.DeleteFunc(ports, func(_ identity.UUID, addr string) bool { return addr == "" })
	w.mu.Lock()
	w.ports, w.holders = ports, holders
	w.mu.Unlock()
	if w.file != nil && !maps.Equal(ports, before) {
		data, _ := json.Marshal(ports) // All of its types can be encoded.
		w.report(w.file.Save(data))
	}
}

// guests returns the addresses of the watched guests that are up, and have answered there. ports has the watched nodes,
// with the addresses that are known.
func (w *witness) guests(ports map[identity.UUID]string) map[identity.UUID]string {
	reached, unknown := make(map[identity.UUID]string), make(map[identity.UUID]string)
	for _, n := range w.nodes() {
		switch addr, isWatched := ports[n.Node.UUID]; {
		case !isWatched || n.GuestAddr == "" || n.State != discovery.StateUp:
		case addr == n.GuestAddr:
			reached[n.Node.UUID] = addr
		default:
			unknown[n.Node.UUID] = n.GuestAddr
		}
	}
	var mu sync.Mutex // Guards reached.
	var pinging sync.WaitGroup
	pings := 0
	for id, addr := range unknown { // The order is random, so guests that never answer cannot take all turns.
		if pings++; pings > maxGuestPings {
			break
		}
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
	if isHeld && holder != node && w.ping(holder, addr) {
		return true
	}
	c, err := (&net.Dialer{Timeout: witnessTimeout}).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = c.Close() // Nothing was sent.
	}
	return isRefused(err)
}

// isRefused reports whether a host has said that no process listens on a port.
func isRefused(err error) bool {
	const onWindows = syscall.Errno(10061) // WSAECONNREFUSED
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, onWindows)
}
