package notes

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

// A file has the line magic, and then frames. A frame has the length and the checksum of its body, in four bytes each,
// and the body in CBOR. The first body is a header, and each further one is a note.
const (
	magic     = "tandem notes 1\n"
	frameHead = 8
)

var errUnreadable = errors.New("its beginning is damaged, or a later release has written it")

// An Author is the instance of a node that writes a file.
type Author struct {
	Node identity.NodeID `cbor:"1,keyasint"`
	// Processes says how to find what the instance has started.
	Processes string `cbor:"2,keyasint,omitempty"`
}

// A header says who has written a file, and where.
type header struct {
	Author     Author                `cbor:"1,keyasint"`
	Realm      string                `cbor:"2,keyasint,omitempty"`
	Provenance provenance.Provenance `cbor:"3,keyasint"`
	Cluster    string                `cbor:"4,keyasint,omitempty"`
	// Results are too large for their records, and the history lacks them.
	Results []*queue.Content `cbor:"5,keyasint,omitempty"`
}

// A note replaces all earlier ones about its run.
type note struct {
	Kind   kind               `cbor:"1,keyasint"`
	Run    identity.UUID      `cbor:"2,keyasint,omitzero"`
	Record *journal.RunRecord `cbor:"3,keyasint,omitempty"`
	// Requeue belongs to a Record with a snooze. The store may no longer have the request of that run.
	Requeue *queue.Requeue `cbor:"4,keyasint,omitempty"`
}

type kind uint8

const (
	begun     kind = iota + 1 // The work may begin from now on.
	ended                     // The note has the last record of the run.
	forgotten                 // The store has the end, or the work has not begun after all.
	stopped                   // The instance has ended in order. The note has no run.
)

// frameOf encodes a header or a note as a frame: the length and the checksum of the body, in four bytes each, and then
// the body.
func frameOf(v any) []byte {
	body := queue.Marshal(v)
	frame := make([]byte, frameHead, frameHead+len(body))
	binary.BigEndian.PutUint32(frame, uint32(len(body)))
	binary.BigEndian.PutUint32(frame[4:], crc32.ChecksumIEEE(body))
	return append(frame, body...)
}

// cutFrame decodes the first frame of data into v. rest follows that frame even if its body is damaged. A frame is the
// length and the checksum of its body, in four bytes each, and the body. rest is nil if the length is impossible, since
// no further frame can then be found.
func cutFrame(data []byte, v any) (rest []byte, ok bool) {
	if len(data) < frameHead {
		return nil, false
	}
	size, sum := binary.BigEndian.Uint32(data), binary.BigEndian.Uint32(data[4:])
	data = data[frameHead:]
	if size == 0 || uint64(size) > uint64(len(data)) {
		return nil, false
	}
	return data[size:], crc32.ChecksumIEEE(data[:size]) == sum && queue.Unmarshal(data[:size], v) == nil
}

// A content is what a file says.
type content struct {
	header
	runs       map[identity.UUID]note // Those that are not forgotten.
	hasStopped bool
	isDamaged  bool
}

// decode parses the file in which a node notes the starts and ends of its runs, for recovery after a crash. It fails
// only if the first line or the header is unreadable. A note that is unreadable, incomplete or of an unknown kind is
// skipped and marks the content as damaged, so that the other notes can still be used.
func decode(data []byte) (*content, error) {
	c := &content{runs: make(map[identity.UUID]note)}
	data, ok := bytes.CutPrefix(data, []byte(magic))
	if ok {
		data, ok = cutFrame(data, &c.header)
	}
	if !ok {
		return nil, errUnreadable
	}
	for len(data) > 0 {
		var n note
		data, ok = cutFrame(data, &n)
		if !ok || !c.apply(n) {
			c.isDamaged = true
		}
	}
	return c, nil
}

// apply updates c with n, the next entry of the file in which a node logs its runs for crash recovery. Only the last
// entry about each run counts. It reports false for an unknown kind, or an end that lacks the run's final record.
func (c *content) apply(n note) bool {
	switch {
	case n.Kind == begun, n.Kind == ended && n.Record != nil:
		c.runs[n.Run] = n
	// The registrars have stored the run's end, or the run never began.
	case n.Kind == forgotten:
		delete(c.runs, n.Run)
	// The author of the file shut down in order.
	case n.Kind == stopped:
		c.hasStopped = true
	default:
		return false
	}
	return true
}
