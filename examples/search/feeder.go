package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/tandem-actors/tandem/builtin/search"
	"github.com/tandem-actors/tandem/cluster"
)

// parent is our end of a context with a searcher.
type parent = cluster.Parent[search.Down, search.Up, search.Summary]

// A feeder drives one searcher. One goroutine sends it batches, and another receives its matches.
type feeder struct {
	job   *job
	slots chan struct{} // one element per unfinished batch, at most window

	mu      sync.Mutex // Guards pending.
	pending []*batch   // sent and not yet done, oldest first

	// The rest belongs to the receiving goroutine.
	seen int    // records received for the oldest batch
	line []byte // the start of a line that the next message continues
}

// body runs while the context with the searcher is open.
func (f *feeder) body(ctx context.Context, c *parent, _ cluster.None) error {
	ctx, stop := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop(nil)
	wg.Go(func() { // Ends with the queue, or with ctx.
		if err := f.sendBatches(ctx, c); err != nil {
			stop(err)
		}
	})
	for up, err := range c.All(ctx) {
		if err != nil {
			return err
		}
		if err := f.receive(up); err != nil {
			return err
		}
		if err := c.Send(ctx, search.Down{Acks: 1}); err != nil {
			return err
		}
		if up.Done { // Only after the ack, because finishing the last batch closes the stream.
			f.done(up.Bytes)
		}
	}
	return nil
}

// sendBatches keeps up to window batches at the searcher, until the whole job is done.
func (f *feeder) sendBatches(ctx context.Context, c *parent) error {
	for {
		select {
		case f.slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		b := f.job.queue.next(ctx)
		if b == nil {
			return c.CloseSend(ctx)
		}
		f.mu.Lock()
		f.pending = append(f.pending, b)
		f.mu.Unlock()
		if err := c.Send(ctx, search.Down{Paths: b.paths}); err != nil {
			return err
		}
	}
}

// done marks the oldest batch as finished. read is the number of bytes that the searcher read for it.
func (f *feeder) done(read int64) {
	f.mu.Lock()
	b := f.pending[0]
	f.pending = f.pending[1:]
	f.mu.Unlock()
	f.seen = 0
	f.job.files.Add(int64(len(b.paths)))
	f.job.bytes.Add(read)
	f.job.out.bar.done(len(b.paths))
	f.job.queue.finish()
	<-f.slots
}

// receive prints the records in up. It returns an error if the output has ended or up is invalid.
func (f *feeder) receive(up search.Up) error {
	f.mu.Lock()
	pending := f.pending
	f.mu.Unlock()
	if len(pending) == 0 {
		return errors.New("a message about no batch")
	}
	b := pending[0]
	for _, found := range up.Found {
		if found.File < 0 || found.File >= len(b.paths) {
			return fmt.Errorf("a message about file %d of %d", found.File, len(b.paths))
		}
		f.print(b, f.job.prefix+string(b.paths[found.File]), found)
	}
	return f.job.out.flush()
}

// print prints the records of one file: its matching lines, the note for a binary file, and its error.
func (f *feeder) print(b *batch, name string, found search.Found) {
	out := f.job.out
	for rest := found.Lines; len(rest) > 0; {
		i := bytes.IndexByte(rest, '\n')
		if i < 0 {
			f.line = append(f.line, rest...)
			break
		}
		if f.isNew(b) {
			out.match(name, f.line, rest[:i])
		}
		f.line, rest = f.line[:0], rest[i+1:]
	}
	if found.Binary && f.isNew(b) {
		out.binary(name)
	}
	if found.Err != "" && f.isNew(b) {
		out.fileError(name, found.Err)
	}
}

// isNew counts a record of b and reports whether it still has to be printed. If a lost searcher had begun b, its
// first records have been printed already.
func (f *feeder) isNew(b *batch) bool {
	f.seen++
	if f.seen <= b.printed {
		return false
	}
	b.printed = f.seen
	return true
}
