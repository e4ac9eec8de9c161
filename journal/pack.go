package journal

import (
	"bytes"
	"compress/flate"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
)

// blockSize is how many values of a ring are compressed together.
const blockSize = 256

// A block holds consecutive values of a ring.
type block[T any] struct {
	values []T
	unpack func() []T // Not nil while the values are compressed.
	used   bool       // Whether the block was read or written since the last call of pack.
}

// open decompresses the block if necessary, marks it as used, and returns its values. The caller may change
// them.
func (b *block[T]) open() []T {
	if b.unpack != nil {
		b.values, b.unpack = b.unpack(), nil
	}
	b.used = true
	return b.values
}

// A packer compresses values, and returns a function that restores them.
type packer[T any] func(values []T) (unpack func() []T)

// pack compresses the full blocks that have not been used since the last call. It holds the lock for one
// block at a time, so that readers and writers are not blocked for long.
func (r *Ring[T]) pack(with packer[T]) {
	for k := range r.parts {
		for i := 0; r.packBlock(&r.parts[k], i, with); {
			i++
		}
	}
}

// packBlock compresses block i of p if it is full and unused. It returns false if there is no block i.
func (r *Ring[T]) packBlock(p *part[T], i int, with packer[T]) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i >= len(p.blocks) {
		return false
	}
	b := &p.blocks[i]
	if !b.used && len(b.values) == blockSize {
		b.values, b.unpack = nil, with(b.values)
	}
	b.used = false
	return true
}

// A packedEvent is an event together with its node. The encoding of an Event omits the node, because on the
// wire the batch carries it.
type packedEvent struct {
	_     struct{} `cbor:",toarray"`
	Node  identity.NodeID
	Event *Event
}

// exactEncoder keeps nanoseconds, whereas encoder rounds times to microseconds.
var exactEncoder = must(cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode())

// packEvents is a [packer] for events that have passed [batch.check].
func packEvents(events []Event) func() []Event {
	var buf bytes.Buffer
	w := must(flate.NewWriter(&buf, flate.DefaultCompression))
	enc := exactEncoder.NewEncoder(w)
	for i := range events {
		must(0, enc.Encode(packedEvent{Node: events[i].Node, Event: &events[i]}))
	}
	must(0, w.Close())
	data, n := bytes.Clone(buf.Bytes()), len(events)
	return func() []Event { return unpackEvents(data, n) }
}

func unpackEvents(data []byte, n int) []Event {
	events := make([]Event, n)
	dec := decoder.NewDecoder(flate.NewReader(bytes.NewReader(data)))
	for i := range events {
		p := packedEvent{Event: &events[i]}
		must(0, dec.Decode(&p))
		events[i].Node = p.Node
	}
	return events
}
