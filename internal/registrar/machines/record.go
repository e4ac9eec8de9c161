package machines

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// maxNodes is how many nodes of a machine its record has. The runs of earlier ones are not settled by its removal.
	maxNodes = 256
	// lastSeenWindow is how long before a machine was last seen its nodes count as having run until then.
	lastSeenWindow = time.Minute
	// seenInterval is how often the record of a connected node is renewed. A server notes its departure at once, unless
	// that server fails, too.
	seenInterval = 10 * time.Minute
)

// A record is what the store keeps about a machine: its nodes, the one that was seen last first.
type record struct {
	Nodes []observation `json:"nodes"`
}

// An observation is what a server has seen of a node.
type observation struct {
	Node    identity.NodeID `json:"node"`
	Seen    time.Time       `json:"seen"`
	Version string          `json:"version,omitempty"`
	Stage   stage           `json:"stage,omitempty"`
	enroll.Description

	actors int // How many it had.
}

// noteID returns the id of the record of m. Like all ids in the store, it begins with a time.
func noteID(m *enroll.Machine) identity.UUID {
	id := store.FirstID(m.Joined)
	_, _ = hex.Decode(id[6:], []byte(m.Hash[:2*len(id[6:])])) // The roster has checked it.
	return id
}

// parseRecord returns an empty record if data is missing or damaged.
func parseRecord(data []byte) (r record) {
	if json.Unmarshal(data, &r) != nil {
		return record{}
	}
	return r
}

func (r record) encode() []byte {
	data, _ := json.Marshal(r) // It cannot fail.
	return data
}

// mergedWith merges new observations into r, so that servers can add theirs in any order. The result has one entry for
// each of the maxNodes most recently seen nodes, newest first, with gaps filled from older observations. Nodes that
// ended long before the newest no longer describe the machine. They keep only their id, time and stage, which suffices to
// declare their runs lost if the machine is removed.
func (r record) mergedWith(news []observation) record {
	all := slices.Concat(r.Nodes, news)
	slices.SortStableFunc(all, func(a, b observation) int {
		return cmp.Or(b.Seen.Compare(a.Seen), bytes.Compare(b.Node.UUID[:], a.Node.UUID[:]))
	})
	var merged []observation
	indexes := make(map[identity.UUID]int)
	for _, s := range all {
		if i, ok := indexes[s.Node.UUID]; ok {
			merged[i] = merged[i].filledFrom(s)
		} else if len(merged) < maxNodes {
			indexes[s.Node.UUID] = len(merged)
			merged = append(merged, s)
		}
	}
	for i, s := range merged {
		// The time of a connected node is renewed only every seenInterval, so allow for that lag.
		if merged[0].Seen.Sub(s.Seen) > lastSeenWindow+seenInterval {
			merged[i] = observation{Node: s.Node, Seen: s.Seen, Stage: s.Stage}
		}
	}
	return record{merged}
}

// filledFrom fills the gaps in s from an earlier observation of the same node. Only a description that the node sent
// itself has a KeyHash. Without one, s takes the earlier description if that came from the node, or if s knows no
// pools.
func (s observation) filledFrom(earlier observation) observation {
	s.Node.Name = cmp.Or(s.Node.Name, earlier.Node.Name)
	s.Version = cmp.Or(s.Version, earlier.Version)
	s.Stage = max(s.Stage, earlier.Stage)
	if s.KeyHash == "" && (earlier.KeyHash != "" || s.Pools == nil) { // The node has not described itself to this server.
		s.Description = earlier.Description
	}
	return s
}

// equalExceptTime reports whether s says the same as other, except for the time.
func (s observation) equalExceptTime(other observation) bool {
	isSameNode := s.Node == other.Node && s.Version == other.Version && slices.Equal(s.Pools, other.Pools)
	isReachedAlike := s.Address == other.Address && s.KeyHash == other.KeyHash && s.IsTunneled == other.IsTunneled
	return isSameNode && isReachedAlike && s.Stage == other.Stage
}

// lastRunning returns the nodes that ran when the machine was last seen.
func (r record) lastRunning() []observation {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(s observation) bool { return r.Nodes[0].Seen.Sub(s.Seen) > lastSeenWindow })
}
