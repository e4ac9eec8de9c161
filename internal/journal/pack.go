package journal

import (
	"bytes"
	"compress/flate"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal/internal/blocks"
)

// pack compresses the full blocks that have not been used since the last call. It holds the lock for one
// block at a time, so that readers and writers are not blocked for long.
func (r *Ring[T]) pack(with blocks.Packer[T]) {
	for k := range r.parts {
		for i := 0; r.packBlock(&r.parts[k], i, with); {
			i++
		}
	}
}

// packBlock compresses block i of p if it is full and unused. It returns false if there is no block i.
func (r *Ring[T]) packBlock(p *blocks.Buffer[T], i int, with blocks.Packer[T]) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i >= len(p.Blocks) {
		return false
	}
	p.Blocks[i].Pack(with)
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
var exactEncoder = must.Get(cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode())

// packEvents is a [blocks.Packer] for events that have passed [batch.check].
func packEvents(events []Event) func() []Event {
	var buf bytes.Buffer
	w := must.Get(flate.NewWriter(&buf, flate.DefaultCompression))
	enc := exactEncoder.NewEncoder(w)
	for i := range events {
		must.Get(0, enc.Encode(packedEvent{Node: events[i].Node, Event: &events[i]}))
	}
	must.Get(0, w.Close())
	data, n := bytes.Clone(buf.Bytes()), len(events)
	return func() []Event { return unpackEvents(data, n) }
}

func unpackEvents(data []byte, n int) []Event {
	events := make([]Event, n)
	dec := decoder.NewDecoder(flate.NewReader(bytes.NewReader(data)))
	for i := range events {
		p := packedEvent{Event: &events[i]}
		must.Get(0, dec.Decode(&p))
		events[i].Node = p.Node
	}
	return events
}
