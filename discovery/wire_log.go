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
	Endpoints  []string         `json:"endpoints"`  // shared with other entries; do not modify
	Seq        uint64           `json:"seq"`        // position in the log of the actor's node
	Registered time.Time        `json:"registered"` // by the clock of the actor's node
}

// CompareAge sorts actors of one name in the order in which a lookup tries them: the newest first (rule 8).
func CompareAge(a, b Entry) int {
	return cmp.Or(b.Registered.Compare(a.Registered), compareUUIDs(b.Actor.UUID, a.Actor.UUID))
}

// compareUUIDs orders uuids by their bytes.
func compareUUIDs(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) }

// A Why says why an actor ended. An actor that was canceled has a Canceller.
type Why struct {
	Reason    string `json:"reason,omitempty" cbor:"1,keyasint,omitempty"`
	Canceller string `json:"canceller,omitempty" cbor:"2,keyasint,omitempty"`
}

// A head identifies an instance and summarizes its log. Two copies with the same Seq and Hash are equal.
type head struct {
	Node  identity.NodeID `cbor:"1,keyasint"`
	Epoch uint64          `cbor:"2,keyasint"` // increases with each start of a node with this name
	Inc   uint64          `cbor:"3,keyasint"` // incarnation, which the instance raises to refute a tombstone
	Seq   uint64          `cbor:"4,keyasint"` // sequence number of the last operation
	Hash  uint64          `cbor:"5,keyasint"` // hash of the registered actors

	// Draining is set once the instance takes no more work, and stays set. It is not part of the log.
	Draining bool `cbor:"6,keyasint,omitempty"`
	// Release is the version of Tandem that the instance runs. It is not part of the log.
	Release string `cbor:"7,keyasint,omitempty"`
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

// An update carries a head and the operations that led to it, sorted by sequence number. If Parts is zero, they
// are consecutive, and a heartbeat has none. Otherwise they are one part of a snapshot.
type update struct {
	Head  head `cbor:"1,keyasint"`
	Ops   []op `cbor:"2,keyasint,omitempty"`
	Part  int  `cbor:"3,keyasint,omitempty"` // index of this part, from 0
	Parts int  `cbor:"4,keyasint,omitempty"` // number of parts of the snapshot
}

// Entry returns the entry that o registers in the log of node.
func (o op) Entry(node identity.NodeID) Entry {
	return Entry{
		Actor:      identity.ActorID{Name: o.Name, UUID: o.Actor, Node: node},
		Endpoints:  o.Endpoints,
		Seq:        o.Seq,
		Registered: time.Unix(0, o.Registered).UTC(),
	}
}

// Size returns about how many bytes o takes on the wire. It allows 64 for the fields of fixed size and 3 for the
// header of each endpoint, and does not count the texts in Gone.
func (o op) Size() int {
	n := 64 + len(o.Name)
	for _, e := range o.Endpoints {
		n += 3 + len(e)
	}
	return n
}

// A nodeLog is the log of one instance. It keeps the result of the operations, not the operations.
type nodeLog struct {
	progress
	Entries map[identity.UUID]*op // The last registration of each actor. The view shares it, so it never changes.
}

// A progress is the position of a log or a replica.
type progress struct {
	Seq  uint64 // sequence number of the last applied operation
	Hash uint64 // XOR of entryHash over all entries, so their order does not matter
}

// Stamp returns h with the sequence number and hash of p.
func (p progress) Stamp(h head) head {
	h.Seq, h.Hash = p.Seq, p.Hash
	return h
}

// Snapshot returns l as a snapshot in parts of about size bytes. There is at least one part. h gives the instance's
// identity and incarnation; its Seq and Hash are replaced.
func (l *nodeLog) Snapshot(h head, size int) []update {
	return snapshotParts(l.Stamp(h), l.Entries, func(o *op) op { return *o }, size)
}

// newNodeLog returns an empty log.
func newNodeLog() nodeLog { return nodeLog{Entries: make(map[identity.UUID]*op)} }

// Put adds o, replacing an entry with the same uuid. Like Drop, it updates the hash, and leaves l.Seq to the caller.
func (l *nodeLog) Put(o *op) {
	l.Drop(o.Actor)
	l.Entries[o.Actor] = o
	l.Hash ^= entryHash(o.Actor, o.Seq)
}

// Drop removes an entry, if there is one.
func (l *nodeLog) Drop(actor identity.UUID) {
	if o, ok := l.Entries[actor]; ok {
		delete(l.Entries, actor)
		l.Hash ^= entryHash(actor, o.Seq)
	}
}

// entryHash hashes an entry. The sequence number distinguishes registrations of the same actor.
func entryHash(actor identity.UUID, seq uint64) uint64 {
	var b [24]byte
	copy(b[:], actor[:])
	binary.BigEndian.PutUint64(b[16:], seq)
	h := fnv.New64a()
	_, _ = h.Write(b[:]) // It never fails.
	return h.Sum64()
}

// partSize is about how many bytes one part of a snapshot has.
const partSize = 256 << 10

// snapshotParts splits entries into the parts of a snapshot with head h. Each part has about size bytes, and there is
// at least one. toOp returns the operation that registers an entry.
func snapshotParts[E any](h head, entries map[identity.UUID]E, toOp func(E) op, size int) []update {
	ops := make([]op, 0, len(entries))
	for _, e := range entries {
		ops = append(ops, toOp(e))
	}
	// An empty log needs a part too, which tells the registrar to empty its replica.
	parts := []update{{Head: h}}
	room := size
	// Receivers reject operations that are out of order; see update.check.
	slices.SortFunc(ops, func(a, b op) int { return cmp.Compare(a.Seq, b.Seq) })
	for i, o := range ops {
		if room -= o.Size(); room < 0 {
			parts = append(parts, update{Head: h, Part: len(parts)})
			room = size - o.Size()
		}
		last := &parts[len(parts)-1]
		last.Ops = ops[i-len(last.Ops) : i+1 : i+1]
	}
	for i := range parts {
		parts[i].Parts = len(parts)
	}
	return parts
}
