package node

import (
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// describe tells the servers what the node runs, for their list of machines. It is repeated, so a failure does not matter.
func (l *reloader) describe(n *cluster.Node) {
	r := l.runner
	if r.keys == "" || r.credentials != "" { // It is not in the cluster of a server.
		return
	}
	d := enroll.Description{IsTunneled: r.hosting.IsTunneled != nil && r.hosting.IsTunneled()}
	d.KeyHash = enroll.HashIn(r.keys)
	if own := enroll.OwnAddresses(); len(own) > 0 {
		d.Address = own[0].String()
	}
	for _, name := range slices.Sorted(maps.Keys(l.code.pools)) {
		d.Pools = append(d.Pools, enroll.MachinePool{Name: name, Code: l.code.byPool[name].Hash()})
	}
	servers := queue.ClientOf(n.Journal())
	_ = servers.Bus.Publish(enroll.DescriptionSubject(r.realm, n.ID().Node.UUID.String()), "", d.Encode())
}
