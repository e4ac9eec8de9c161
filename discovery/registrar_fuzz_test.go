package discovery

import (
	"net"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func FuzzSavedState_hasOnlyAddresses(f *testing.F) {
	node := identity.NodeID{Name: "n", UUID: testUUID('n', 0)}
	f.Add(marshal(savedState{Version: stateVersion, Peers: []string{"a.example:7946"}, Instances: []identity.NodeID{node}}))
	f.Add(marshal(savedState{Version: stateVersion, Peers: []string{"nowhere"}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := Registrar{core: newCore(epoch, testUUID('r', 0), "r", subjects{}, time.Second), started: epoch}
		r.cfg.State = fullDisk(data)
		addresses, _ := r.loadState()
		for _, addr := range addresses {
			if _, _, err := net.SplitHostPort(addr); err != nil {
				t.Error(err)
			}
		}
	})
}
