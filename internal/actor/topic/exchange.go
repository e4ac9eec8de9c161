package topic

import (
	"bufio"
	"context"
	"sync"

	"github.com/tandem-actors/tandem/internal/actor/driver"
)

// A signal wakes all who wait for a change. The mutex of the hub guards it.
type signal struct{ changed chan struct{} }

// next returns a channel that the next notify closes.
func (s *signal) next() <-chan struct{} {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

func (s *signal) notify() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// await waits until holds returns true, which it checks after each change of s. It returns false if ctx is done first.
// h.mu is held, and released during the wait.
func (h *Hub) await(ctx context.Context, s *signal, holds func() bool) bool {
	for !holds() {
		if ctx.Err() != nil {
			return false
		}
		changed := s.next()
		h.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		h.mu.Lock()
	}
	return true
}

// A party is a feed or a source, as its task sees it. The mutex of the hub is held during both methods.
type party interface {
	// outgoing waits for records to send, and appends them to into. It appends none if ctx is done.
	outgoing(ctx context.Context, into []record) []record
	// apply handles a record of the other side. An error ends the task.
	apply(ctx context.Context, r *record) error
}

// exchange carries the records of p in both directions, and returns what has ended that.
func (h *Hub) exchange(ctx context.Context, side *driver.Side, p party) error {
	ctx, stop := context.WithCancelCause(ctx)
	stream := &byteStream{ctx: ctx, side: side}
	var sender sync.WaitGroup
	sender.Go(func() { h.send(stream, p) })
	stop(h.receive(stream, p))
	sender.Wait()
	return context.Cause(ctx)
}

// maxReused is the capacity up to which a slice of records is kept for the next batch.
const maxReused = 1024

// send writes the records of p until the task ends. It reports no error, because receive gets that too, after the
// records that are still unread.
func (h *Hub) send(stream *byteStream, p party) {
	out := bufio.NewWriterSize(stream, frameSize/2)
	var records []record
	for stream.ctx.Err() == nil {
		h.mu.Lock()
		records = p.outgoing(stream.ctx, records[:0])
		h.mu.Unlock()
		if writeRecords(out, records) != nil {
			return
		}
		clear(records)
		if cap(records) > maxReused {
			records = nil
		}
	}
}

// receive passes records to p until there is an error.
func (h *Hub) receive(stream *byteStream, p party) (err error) {
	in := bufio.NewReader(stream)
	var records []record
	for err == nil {
		records, err = readRecords(in, h.node.Cfg.MaxMessage, records[:0])
		h.mu.Lock()
		for i := 0; i < len(records) && err == nil; i++ {
			if err = stream.ctx.Err(); err == nil { // Otherwise a newer task may have taken over.
				err = p.apply(stream.ctx, &records[i])
			}
		}
		h.mu.Unlock()
		clear(records)
	}
	return err
}
