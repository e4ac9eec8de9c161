package transport

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// Versions are the versions of the wire that a node speaks: Oldest, Newest and all between. A
// release that adds a version still speaks the one before, so that a cluster can be upgraded node
// by node.
//
// A node starts with the newest version that it speaks. A peer that cannot read it answers with its
// own versions, and the node continues with the newest that both speak. The same happens if a peer
// writes in an older version. If there is no common version, neither sends anything more to the
// other. Frames are made before the common version is known. So new content of frames is read by
// one release and written by the next.
type Versions struct{ Oldest, Newest uint8 }

// spoken are the versions of this release. Version 3 has the same batches as version 2. Nodes that
// speak it read values in JSON, large values that are sent in parts, baggage, and notes about roads.
var currentVersions = Versions{2, 3}

func (v Versions) has(version uint8) bool { return v.Oldest <= version && version <= v.Newest }

// common returns the newest version that both v and theirs include, or a [*fault.Incompatible].
func (v Versions) common(theirs Versions) (version uint8, err error) {
	version = min(v.Newest, theirs.Newest)
	if !v.has(version) || !theirs.has(version) {
		return 0, &fault.Incompatible{Theirs: [2]int{int(theirs.Oldest), int(theirs.Newest)}, Ours: [2]int{int(v.Oldest), int(v.Newest)}}
	}
	return version, nil
}

// A refusal is the answer of a node that cannot read a batch. It is the same in all versions, and
// so is the place of the sender in a batch:
//
//	version  1 byte, 0
//	sender   16 bytes
//	speaks   2 bytes, the oldest and the newest version
const (
	refusal     = 0
	refusalSize = 1 + 16 + 2
)

// appendRefusal appends the refusal of node, which speaks v.
func (v Versions) appendRefusal(b []byte, node identity.UUID) []byte {
	return append(append(append(b, refusal), node[:]...), v.Oldest, v.Newest)
}

// admit reports whether data, from peer, is a batch in a version that this node reads. If not, it
// does what is necessary.
func (p *Port) checkVersion(peer identity.UUID, data []byte) bool {
	if len(data) < batchPrefix {
		p.malformed.Add(1)
		return false
	}
	version, sender := data[0], identity.UUID(data[1:])
	switch {
	case sender != peer: // Otherwise any node could stop others from talking to a third.
		p.malformed.Add(1)
	case p.versions.has(version):
		return true
	case version == refusal && len(data) == refusalSize:
		p.mu.Lock()
		defer p.mu.Unlock()
		p.table.handleRefusal(time.Now(), sender, Versions{data[refusalSize-2], data[refusalSize-1]})
		p.wakeWriter()
	case version == refusal && p.receiveSignal(sender, data):
	case version == refusal || sender == p.self:
		p.malformed.Add(1)
	default:
		p.malformed.Add(1)
		p.mu.Lock()
		defer p.mu.Unlock()
		if from := p.table.peerForReceive(time.Now(), sender); from != nil {
			from.needsRefusal = true
			p.table.queueAck(from)
			p.wakeWriter()
		}
	}
	return false
}

// Version returns the version in which this port and that of another node talk. known is false
// until the other has been heard.
func (p *Port) Version(node identity.UUID) (version uint8, known bool) {
	if node == p.self {
		return p.versions.Newest, true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	other := p.table.peers[node]
	if other == nil {
		return p.versions.Newest, false
	}
	return p.table.version(other), other.isVersionKnown
}

// version returns the version in which to write to p.
func (t *table) version(p *peer) uint8 { return cmp.Or(p.version, t.versions.Newest) }

// heard records the version in which p writes.
func (t *table) recordVersion(p *peer, version uint8) {
	p.isVersionKnown = true
	if version < t.version(p) {
		p.version = version
	}
}

// refused records the versions of a peer that could not read what this node sent.
func (t *table) handleRefusal(now time.Time, id identity.UUID, theirs Versions) {
	p := t.peers[id]
	if p == nil || p.versionErr != nil {
		return
	}
	version, err := t.versions.common(theirs)
	p.isVersionKnown = true
	switch {
	case err != nil:
		p.versionErr = err
		t.drop(p)
		t.losses = append(t.losses, loss{id, err})
	case version != t.version(p):
		p.version = version
		t.resendAll(now, p)
	}
}
