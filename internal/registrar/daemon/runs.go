package daemon

import (
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// reconnectTime is how long nodes may take to connect to a registrar that has just started.
const reconnectTime = 3 * time.Second

// doubt returns why there may be nodes that the registrar does not know, or "".
func (r *registrar) doubt() string {
	if err := r.isReady(); err != nil {
		return err.Error()
	}
	if time.Since(r.discovery.Status().Started) < reconnectTime {
		return "the registrar has just started"
	}
	return ""
}

// runs returns an index of the runs on all nodes that are not evicted.
func (r *registrar) runs() *journal.RunIndex {
	return &journal.RunIndex{Collector: r.journal, Nodes: func() (alive []identity.NodeID, doubt string) {
		doubt = r.doubt()
		for _, n := range r.discovery.Nodes() {
			if n.State != discovery.StateEvicted {
				alive = append(alive, n.Node)
			}
		}
		return alive, doubt
	}}
}
