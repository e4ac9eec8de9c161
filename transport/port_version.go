package transport

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// Versions is the range of wire protocol versions that a node supports, from Oldest to Newest. A release that
// adds a version still supports the one before, so that a cluster can be upgraded node by node.
//
// A node starts with its newest version. A peer that cannot read it answers with its own range, and the node
// continues with the newest version that both support. A node also switches when a peer writes in an older
// version. If there is no common version, neither node sends anything more to the other.
//
// Frames are encoded before the common version is known. So one release must learn to read new frame content
// before the next release may write it.
type Versions struct{ Oldest, Newest uint8 }

// currentVersions are the versions of this release. Version 3 has the same batches as version 2. Its nodes
// also read values in JSON, large values that are sent in parts, baggage, and the signaling messages for
// direct connections. Nodes of version 4 also read bytes that are tagged as base64 text; see package value.
var currentVersions = Versions{2, 4}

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
// so is the position of the sender in a batch:
//
//	version  1 byte, 0
//	sender   16 bytes
//	speaks   2 bytes, the oldest and the newest version
const (
	refusal     = 0
	refusalSize = 1 + 16 + 2
)

// appendRefusal appends to b the refusal of a node that supports v.
func (v Versions) appendRefusal(b []byte, node identity.UUID) []byte {
	return append(append(append(b, refusal), node[:]...), v.Oldest, v.Newest)
}

// checkVersion reports whether data from peer is a batch in a version that this node reads. It handles all
// other messages itself: it processes refusals and signaling messages, answers an unsupported version with a
// refusal, and counts malformed messages.
func (p *Port) checkVersion(peer identity.UUID, data []byte) bool {
	if len(data) < batchPrefix {
		p.malformed.Add(1)
		return false
	}
	version, sender := data[0], identity.UUID(data[1:])
	switch {
	case sender != peer: // A forged refusal could otherwise stop two other nodes from talking.
		p.malformed.Add(1)
	case p.versions.has(version):
		return true
	case version == refusal && len(data) == refusalSize:
		p.mu.Lock()
		defer p.mu.Unlock()
		p.table.handleRefusal(time.Now(), sender, Versions{data[refusalSize-2], data[refusalSize-1]})
		p.wakeWriter()
	case version == refusal: // A signalMsg also begins with a zero byte.
		if !p.receiveSignal(sender, data) {
			p.malformed.Add(1)
		}
	case sender == p.self:
		p.malformed.Add(1)
	default: // The batch has a version that this node cannot read.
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

// Version returns the protocol version that this port uses with node. known is false until a message from
// that node has arrived.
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

// recordVersion records that p writes in that version, and downgrades to it if it is older than the one in
// use.
func (t *table) recordVersion(p *peer, version uint8) {
	p.isVersionKnown = true
	if version < t.version(p) {
		p.version = version
	}
}

// handleRefusal handles the answer of a peer that could not read a batch and supports only theirs. It resends
// the batches in the newest common version. If there is none, the link is lost for good.
func (t *table) handleRefusal(now time.Time, id identity.UUID, theirs Versions) {
	p := t.peers[id]
	if p == nil || p.versionErr != nil { // Nothing was sent to it, or the loss is already reported.
		return
	}
	version, err := t.versions.common(theirs)
	p.isVersionKnown = true
	switch {
	case err != nil:
		p.versionErr = err
		t.drop(p)
		t.losses = append(t.losses, loss{id, err})
	case version != t.version(p): // Otherwise an earlier refusal has already caused the switch.
		p.version = version
		t.resendAll(now, p)
	}
}
