package discovery

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// An Entry is one registered actor.
type Entry struct {
	Actor      identity.ActorID `json:"actor"`
	Endpoints  []string         `json:"endpoints"`
	Seq        uint64           `json:"seq"`        // in the log of its node
	Registered time.Time        `json:"registered"` // by the clock of its node
}

// CompareAge sorts actors of one name in the order in which [Client.Find] tries them: the newest
// first (rule 8).
func CompareAge(a, b Entry) int {
	return cmp.Or(b.Registered.Compare(a.Registered), compareUUIDs(b.Actor.UUID, a.Actor.UUID))
}

func compareUUIDs(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) }

// A Why says why an actor ended. An actor that was canceled has a Canceller.
type Why struct {
	Reason    string `json:"reason,omitempty" cbor:"1,keyasint,omitempty"`
	Canceller string `json:"canceller,omitempty" cbor:"2,keyasint,omitempty"`
}

// A head says how far the log of a run has come.
type head struct {
	Node  identity.NodeID `cbor:"1,keyasint"`
	Epoch uint64          `cbor:"2,keyasint"` // rises with each run of a name
	Inc   uint64          `cbor:"3,keyasint"` // raised by the run to refute an obit
	Seq   uint64          `cbor:"4,keyasint"` // of the last operation
	Hash  uint64          `cbor:"5,keyasint"` // over the registered actors

	// Draining is set once the run takes no more work, and stays set. It is not part of the log.
	Draining bool `cbor:"6,keyasint,omitempty"`
}

// An op is one operation of a log: an actor was registered or, if Gone is set, deregistered.
type op struct {
	Seq        uint64        `cbor:"1,keyasint"`
	Actor      identity.UUID `cbor:"2,keyasint"`
	Name       string        `cbor:"3,keyasint,omitempty"`
	Endpoints  []string      `cbor:"4,keyasint,omitempty"`
	Registered int64         `cbor:"5,keyasint,omitempty"` // Unix nanoseconds
	Gone       *Why          `cbor:"6,keyasint,omitempty"`
}

// An update carries a head and what led to it: consecutive operations or, if Parts is not zero, one
// part of a snapshot, sorted by sequence number.
type update struct {
	Head  head `cbor:"1,keyasint"`
	Ops   []op `cbor:"2,keyasint,omitempty"`
	Part  int  `cbor:"3,keyasint,omitempty"`
	Parts int  `cbor:"4,keyasint,omitempty"`
}

// entry returns what o registers. The node is that of the log.
func (o op) entry(node identity.NodeID) Entry {
	return Entry{
		Actor:      identity.ActorID{Name: o.Name, UUID: o.Actor, Node: node},
		Endpoints:  o.Endpoints,
		Seq:        o.Seq,
		Registered: time.Unix(0, o.Registered).UTC(),
	}
}

// op is the inverse of entry.
func (e Entry) op() op {
	return op{Seq: e.Seq, Actor: e.Actor.UUID, Name: e.Actor.Name, Endpoints: e.Endpoints, Registered: e.Registered.UnixNano()}
}

// size returns about how many bytes o takes on the wire.
func (o op) size() int {
	n := 64 + len(o.Name)
	for _, e := range o.Endpoints {
		n += 3 + len(e)
	}
	return n
}

// A nodeLog is the log of one run. It keeps the result of the operations, not the operations.
type nodeLog struct {
	progress
	entries map[identity.UUID]Entry
}

// progress says how far a log, or a copy of it, has come.
type progress struct {
	seq  uint64 // of the last operation that was applied
	hash uint64 // of all entries, whatever their order
}

// mark returns h with that progress.
func (p progress) mark(h head) head {
	h.Seq, h.Hash = p.seq, p.hash
	return h
}

// snapshot returns the parts of a copy of l of about that size, at least one.
func (l *nodeLog) snapshot(h head, size int) []update { return snapshot(l.mark(h), l.entries, size) }

func newNodeLog() nodeLog { return nodeLog{entries: make(map[identity.UUID]Entry)} }

// put adds e in place of an entry with its uuid.
func (l *nodeLog) put(e Entry) {
	l.drop(e.Actor.UUID)
	l.entries[e.Actor.UUID] = e
	l.hash ^= mix(e.Actor.UUID, e.Seq)
}

// drop removes an entry, if there is one.
func (l *nodeLog) drop(actor identity.UUID) {
	if e, ok := l.entries[actor]; ok {
		delete(l.entries, actor)
		l.hash ^= mix(e.Actor.UUID, e.Seq)
	}
}

// mix hashes what distinguishes versions of an entry.
func mix(actor identity.UUID, seq uint64) uint64 {
	var b [24]byte
	copy(b[:], actor[:])
	binary.BigEndian.PutUint64(b[16:], seq)
	h := fnv.New64a()
	_, _ = h.Write(b[:]) // It never fails.
	return h.Sum64()
}

// partSize is about how many bytes one part of a snapshot has.
const partSize = 256 << 10

// fitting returns size, or less if the bus takes only smaller messages. It leaves room for what a
// message has besides its content.
func fitting(size int, bus Bus) int {
	if b, ok := bus.(interface{ MaxPayload() int }); ok {
		size = min(size, b.MaxPayload()/2)
	}
	return size
}

// snapshot returns the parts of a copy of the log with that head and those entries, at least one. Each
// part has about that size.
func snapshot[E interface{ op() op }](h head, entries map[identity.UUID]E, size int) []update {
	ops := make([]op, 0, len(entries))
	for _, e := range entries {
		ops = append(ops, e.op())
	}
	parts := []update{{Head: h}}
	room := size
	slices.SortFunc(ops, func(a, b op) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, o := range ops {
		if room -= o.size(); room < 0 {
			parts = append(parts, update{Head: h, Part: len(parts)})
			room = size - o.size()
		}
		last := &parts[len(parts)-1]
		last.Ops = append(last.Ops, o)
	}
	for i := range parts {
		parts[i].Parts = len(parts)
	}
	return parts
}
