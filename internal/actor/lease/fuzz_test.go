package lease

import (
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
)

// FuzzMessages gives the same bytes to a voter as a request, and to a holder as an answer. Neither may panic, and the
// voter keeps only names that can be shown.
func FuzzMessages(f *testing.F) {
	node := identity.NodeID{Name: "a", UUID: identity.UUID{1}}
	start := time.Unix(1e9, 0)
	for _, message := range []any{
		request{Node: node, Voter: "v", Seq: 2, Epoch: 1, Lease: Default, Claims: []claim{{Name: "x", Fence: 1, Held: true}}},
		request{Node: node, Voter: "v", Seq: 2, Epoch: 1, Lease: Default, Claims: []claim{{Name: "\x1b", Fence: 1, Held: true}}},
		request{Node: node, Voter: "v", Seq: 2, Epoch: 1, Lease: Default, Claims: []claim{{Name: "x", Fence: 1<<64 - 1, Held: true}}},
		answer{Voter: "v", Voters: 1, Seq: 1, Epoch: 1, Lease: Default, Refused: map[int]vote{7: {Reason: Held}}},
		answer{Voter: "v", Voters: 1, Size: 1, Members: []string{"v"}, Seq: 1, Epoch: 1, High: 5, Limit: 9, Clock: 1<<64 - 1, Age: 1},
	} {
		data, _ := cbor.Marshal(message)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if r := new(request); cbor.Unmarshal(data, r) == nil && r.isValid() {
			v := newVoter(newGroup("v", 1, false), Default, start, 0, true)
			v.handle(moment{0, start}, &request{Node: node, Voter: "v", Seq: 1, Lease: Default})
			v.handle(moment{0, start}, r)
			for name := range v.names {
				if identity.CheckName(name) != nil || v.latest > maxFence {
					t.Errorf("the voter has granted %q with %d", name, v.high)
				}
			}
		}
		if a := new(answer); cbor.Unmarshal(data, a) == nil && a.isValid() {
			h := newHolder(node, Default, MaxMargin)
			h.take(0, "x", false)
			for range 3 {
				h.receive(0, a)
			}
		}
	})
}
