package wire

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
	Seq        uint64           `json:"seq"`        // position in the log of the actor's node
	Registered time.Time        `json:"registered"` // by the clock of the actor's node
}

// CompareAge sorts actors of one name in the order in which a lookup tries them: the newest first (rule 8).
func CompareAge(a, b Entry) int {
	return cmp.Or(b.Registered.Compare(a.Registered), CompareUUIDs(b.Actor.UUID, a.Actor.UUID))
}

// CompareUUIDs orders uuids by their bytes.
func CompareUUIDs(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) }

// A Why says why an actor ended. An actor that was canceled has a Canceller.
type Why struct {
	Reason    string `json:"reason,omitempty" cbor:"1,keyasint,omitempty"`
	Canceller string `json:"canceller,omitempty" cbor:"2,keyasint,omitempty"`
}

// A Head identifies an instance and summarizes its log. Two copies with the same Seq and Hash are equal.
type Head struct {
	Node  identity.NodeID `cbor:"1,keyasint"`
	Epoch uint64          `cbor:"2,keyasint"` // increases with each start of a node with this name
	Inc   uint64          `cbor:"3,keyasint"` // incarnation, which the instance raises to refute a tombstone
	Seq   uint64          `cbor:"4,keyasint"` // sequence number of the last operation
	Hash  uint64          `cbor:"5,keyasint"` // hash of the registered actors

	// Draining is set once the instance takes no more work, and stays set. It is not part of the log.
	Draining bool `cbor:"6,keyasint,omitempty"`
}

// An Op is one operation of a log: an actor was registered or, if Gone is set, deregistered.
type Op struct {
	Seq        uint64        `cbor:"1,keyasint"`
	Actor      identity.UUID `cbor:"2,keyasint"`
	Name       string        `cbor:"3,keyasint,omitempty"`
	Endpoints  []string      `cbor:"4,keyasint,omitempty"`
	Registered int64         `cbor:"5,keyasint,omitempty"` // Unix nanoseconds
	Gone       *Why          `cbor:"6,keyasint,omitempty"`
}

// An Update carries a head and the operations that led to it, sorted by sequence number. If Parts is zero, they
// are consecutive, and a heartbeat has none. Otherwise they are one part of a snapshot.
type Update struct {
	Head  Head `cbor:"1,keyasint"`
	Ops   []Op `cbor:"2,keyasint,omitempty"`
	Part  int  `cbor:"3,keyasint,omitempty"` // index of this part, from 0
	Parts int  `cbor:"4,keyasint,omitempty"` // number of parts of the snapshot
}

// Entry returns the entry that o registers in the log of node.
func (o Op) Entry(node identity.NodeID) Entry {
	return Entry{
		Actor:      identity.ActorID{Name: o.Name, UUID: o.Actor, Node: node},
		Endpoints:  o.Endpoints,
		Seq:        o.Seq,
		Registered: time.Unix(0, o.Registered).UTC(),
	}
}

// OpOf is the inverse of [Op.Entry]. It is not a method, because the methods of Entry are public.
func OpOf(e Entry) Op {
	return Op{Seq: e.Seq, Actor: e.Actor.UUID, Name: e.Actor.Name, Endpoints: e.Endpoints, Registered: e.Registered.UnixNano()}
}

// Size returns about how many bytes o takes on the wire. It allows 64 for the fields of fixed size and 3 for the
// header of each endpoint, and does not count the texts in Gone.
func (o Op) Size() int {
	n := 64 + len(o.Name)
	for _, e := range o.Endpoints {
		n += 3 + len(e)
	}
	return n
}

// A NodeLog is the log of one instance. It keeps the result of the operations, not the operations.
type NodeLog struct {
	Progress
	Entries map[identity.UUID]Entry
}

// A Progress is the position of a log or a replica.
type Progress struct {
	Seq  uint64 // sequence number of the last applied operation
	Hash uint64 // XOR of EntryHash over all entries, so their order does not matter
}

// Stamp returns h with the sequence number and hash of p.
func (p Progress) Stamp(h Head) Head {
	h.Seq, h.Hash = p.Seq, p.Hash
	return h
}

// Snapshot returns l as a snapshot in parts of about size bytes. There is at least one part. h gives the instance's
// identity and incarnation; its Seq and Hash are replaced.
func (l *NodeLog) Snapshot(h Head, size int) []Update {
	return Snapshot(l.Stamp(h), l.Entries, OpOf, size)
}

// NewNodeLog returns an empty log.
func NewNodeLog() NodeLog { return NodeLog{Entries: make(map[identity.UUID]Entry)} }

// Put adds e, replacing an entry with the same uuid. Like Drop, it updates the hash, and leaves l.Seq to the caller.
func (l *NodeLog) Put(e Entry) {
	l.Drop(e.Actor.UUID)
	l.Entries[e.Actor.UUID] = e
	l.Hash ^= EntryHash(e.Actor.UUID, e.Seq)
}

// Drop removes an entry, if there is one.
func (l *NodeLog) Drop(actor identity.UUID) {
	if e, ok := l.Entries[actor]; ok {
		delete(l.Entries, actor)
		l.Hash ^= EntryHash(e.Actor.UUID, e.Seq)
	}
}

// EntryHash hashes an entry. The sequence number distinguishes registrations of the same actor.
func EntryHash(actor identity.UUID, seq uint64) uint64 {
	var b [24]byte
	copy(b[:], actor[:])
	binary.BigEndian.PutUint64(b[16:], seq)
	h := fnv.New64a()
	_, _ = h.Write(b[:]) // It never fails.
	return h.Sum64()
}

// PartSize is about how many bytes one part of a snapshot has.
const PartSize = 256 << 10

// Snapshot splits entries into the parts of a snapshot with head h. Each part has about size bytes, and there is
// at least one. toOp returns the operation that registers an entry.
func Snapshot[E any](h Head, entries map[identity.UUID]E, toOp func(E) Op, size int) []Update {
	ops := make([]Op, 0, len(entries))
	for _, e := range entries {
		ops = append(ops, toOp(e))
	}
	// An empty log needs a part too, which tells the registrar to empty its replica.
	parts := []Update{{Head: h}}
	room := size
	// Receivers reject operations that are out of order; see Update.check.
	slices.SortFunc(ops, func(a, b Op) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, o := range ops {
		if room -= o.Size(); room < 0 {
			parts = append(parts, Update{Head: h, Part: len(parts)})
			room = size - o.Size()
		}
		last := &parts[len(parts)-1]
		last.Ops = append(last.Ops, o)
	}
	for i := range parts {
		parts[i].Parts = len(parts)
	}
	return parts
}
