package topic

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/internal/actor/driver"
)

// The first byte of a task's argument. The UUID of the member that is meant, a second UUID and the name of the topic follow.
const (
	openFeed = 'f' // The second UUID names the source. The first value is the UUID of the feed.
	announce = 'a' // The second UUID is that of a new publisher. The task ends at once.
)

// A recordKind says which fields of a record are set. Both sides skip kinds that they do not know.
type recordKind uint64

const (
	addKey    recordKind = iota + 1 // From the reader: id, and the key as data.
	removeKey                       // From the reader: id.
	keyState                        // id, age, and the number of the key's last dropped value.
	keyValue                        // id, number, author and data.
	// A mark ends each batch. id is the reader's latest request for a mark, and number counts the values of the feed that
	// were sent or, from the reader, received.
	mark
	lastRecord // The publisher has ended. age is that of its last value of any key.
)

// never is the age of a value that was not published. It is what [time.Since] returns for the zero time.
const never = time.Duration(math.MaxInt64)

// An author is the term that has published a value, or zero.
type author struct{ nameHash, fence uint64 }

// A record is the unit of both directions of a feed. On the wire, it is seven varints and its data.
type record struct {
	kind       recordKind
	id, number uint64
	age        time.Duration // Since the last value that the publisher did not keep for this reader.
	author     author
	data       []byte
	isTooLarge bool // The receiver has discarded data.
}

// frameSize is the size of the messages into which records are cut. It is below every MaxMessage.
const frameSize = 32 << 10

var (
	errStreamEnded = errors.New("the stream of a topic has ended")
	errMalformed   = errors.New("a message of a topic is malformed")
)

// writeRecords writes and flushes records.
func writeRecords(w *bufio.Writer, records []record) error {
	for i := range records {
		r, head := &records[i], w.AvailableBuffer()
		for _, field := range [...]uint64{uint64(r.kind), r.id, r.number, uint64(r.age), r.author.nameHash, r.author.fence, uint64(len(r.data))} {
			head = binary.AppendUvarint(head, field)
		}
		_, _ = w.Write(head) // Flush returns the first error.
		_, _ = w.Write(r.data)
	}
	return w.Flush()
}

// readRecord reads one record. It discards data of more than maxData bytes.
func readRecord(in *bufio.Reader, maxData int) (r record, err error) {
	var fields [7]uint64
	for i := range fields {
		if fields[i], err = binary.ReadUvarint(in); err != nil {
			return r, err
		}
	}
	age, size := fields[3], fields[6]
	if age > math.MaxInt64 || size > math.MaxInt32 {
		return r, errMalformed
	}
	r = record{kind: recordKind(fields[0]), id: fields[1], number: fields[2], age: time.Duration(age), author: author{fields[4], fields[5]}}
	if r.isTooLarge = int(size) > maxData; r.isTooLarge {
		_, err = in.Discard(int(size))
	} else {
		r.data = make([]byte, size)
		_, err = io.ReadFull(in, r.data)
	}
	return r, err
}

// readRecords appends the records up to the next mark to into, or as many as fill about a frame.
func readRecords(in *bufio.Reader, maxData int, into []record) ([]record, error) {
	for size := 0; size < frameSize; {
		r, err := readRecord(in, maxData)
		if err != nil {
			return nil, err
		}
		into = append(into, r)
		if r.kind == mark || r.kind == lastRecord {
			break
		}
		size += len(r.data) + valueOverhead
	}
	return into, nil
}

// A byteStream reads and writes the messages of a task as bytes.
type byteStream struct {
	ctx    context.Context
	side   *driver.Side
	unread []byte
}

// Read implements [io.Reader].
func (s *byteStream) Read(into []byte) (int, error) {
	for len(s.unread) == 0 {
		payload, ok, err := s.side.Next(s.ctx)
		if err != nil {
			return 0, err
		}
		if !ok {
			return 0, errStreamEnded
		}
		s.unread = payload
	}
	n := copy(into, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// Write implements [io.Writer].
func (s *byteStream) Write(data []byte) (n int, err error) {
	for n < len(data) {
		end := min(n+frameSize, len(data))
		if err := s.side.Send(s.ctx, actorcontext.Yield, data[n:end]); err != nil {
			return n, err
		}
		n = end
	}
	return n, nil
}
