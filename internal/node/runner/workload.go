package runner

import (
	"context"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/node/poolset"
)

// A Workload is the part of a node's settings that can change while it runs. Its [Toolset] changes by itself.
type Workload struct {
	// Pools run as actors of their names.
	Pools poolset.Configs
	// CodeHash identifies the code of a pool in the list of machines, or returns "". It may be nil.
	CodeHash func(pool string) string
}

// UpdatePools makes the node run the pools of w, and describes the changes. Pools keep their workers if their settings are
// the same, unless replace names them. If applied is false, nothing has changed. Otherwise an error means that some pool
// may still be the old one.
func (n *Node) UpdatePools(ctx context.Context, w Workload, replace ...string) (changes []string, applied bool, err error) {
	if w.Pools, err = n.admit(w.Pools); err != nil {
		return nil, false, err
	}
	changes, applied, err = n.pools.Update(ctx, w.Pools, replace...)
	if !applied {
		return nil, false, err
	}
	if err == nil {
		n.mu.Lock()
		n.workload = w
		n.mu.Unlock()
	}
	n.describe()
	n.warnOf(w)
	return changes, true, err
}

// TryKey starts and ends one worker of a pool with per_key. That finds errors in its code, which an update would miss,
// because such workers start only when they are called.
func (n *Node) TryKey(ctx context.Context, name string, cfg pool.Config) error {
	return n.pools.TryKey(ctx, name, cfg)
}

// warnOf logs the mistakes in w that do not keep the node from running.
func (n *Node) warnOf(w Workload) {
	for _, actor := range n.cfg.Actors {
		w.Pools.WarnOfName(actor.Name, n.log)
	}
}

// describe tells the servers what the node runs, for their list of machines. It is repeated, so a failure does not matter.
func (n *Node) describe() {
	if n.cfg.Keys == "" || n.cfg.Credentials != "" { // It is not in the cluster of a server.
		return
	}
	d := enroll.Describe(n.cfg.Keys, n.uplink.Boot, n.uplink.IsTunneled)
	n.mu.Lock()
	defer n.mu.Unlock()
	d.Cordon = &n.policy.Cordon
	for _, name := range slices.Sorted(maps.Keys(n.workload.Pools)) {
		p := enroll.MachinePool{Name: name}
		if n.workload.CodeHash != nil {
			p.Code = n.workload.CodeHash(name)
		}
		d.Pools = append(d.Pools, p)
	}
	servers := queue.ClientOf(n.cluster.Internal(door.Key{}).Journal())
	_ = servers.Bus.Publish(enroll.DescriptionSubject(n.cfg.Realm, n.cluster.ID().Node.UUID.String()), "", d.Encode())
}
