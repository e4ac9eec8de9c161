package search

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// sendAfter is how long matches wait for more while a long file is read.
const sendAfter = 50 * time.Millisecond

// Endpoint returns the endpoint [Task], for [cluster.Node.Spawn]. Any caller that may open it can read every file
// that this process can read.
func Endpoint() cluster.Endpoint { return Task.Serve(serve) }

// child is the searcher's side of the context.
type child = cluster.Child[cluster.None, Down, Up]

// serve runs one search.
func serve(ctx context.Context, c *child, q Query) (Summary, error) {
	if err := q.check(); err != nil {
		return Summary{}, err
	}
	if err := c.Started(ctx, cluster.None{}); err != nil {
		return Summary{}, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	w := &worker{child: c, query: q, batches: make(chan [][]byte, MaxBatches), unacked: make(chan struct{}, MaxUnacked)}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop(nil)
	wg.Go(func() { // Ends when the parent's stream or ctx does.
		defer close(w.batches) // Runs after stop, or work would report success.
		if err := w.receive(ctx); err != nil {
			stop(err)
		}
	})
	return w.work(ctx)
}

// A worker runs one search. One goroutine receives from the opener, and another searches.
type worker struct {
	child   *child
	query   Query
	batches chan [][]byte // if full, the opener exceeded MaxBatches and the search ends
	unacked chan struct{} // one element per unacknowledged message

	// The rest belongs to the searching goroutine.
	scanner scanner
	up      Up        // the message being filled
	size    int       // approximate size of up in bytes
	since   time.Time // when up got its first entry
	sum     Summary
}

// receive reads the opener's messages. It queues batches without blocking, so that acks never wait behind them.
func (w *worker) receive(ctx context.Context) error {
	for down, err := range w.child.All(ctx) {
		if err != nil {
			return err
		}
		for range down.Acks {
			select {
			case <-w.unacked:
			default:
				return errors.New("search: more acks than messages")
			}
		}
		if len(down.Paths) == 0 {
			continue
		}
		select {
		case w.batches <- down.Paths:
		default:
			return fmt.Errorf("search: more than %d batches under way: %w", MaxBatches, cluster.ErrBusy)
		}
	}
	return nil
}

// work searches batch after batch, until there are no more or ctx is done.
func (w *worker) work(ctx context.Context) (Summary, error) {
	for batch := range w.batches {
		before := w.sum.Bytes
		for i, path := range batch {
			if err := w.search(ctx, i, string(path)); err != nil {
				return Summary{}, err
			}
		}
		w.up.Done, w.up.Bytes = true, w.sum.Bytes-before
		if err := w.send(ctx); err != nil {
			return Summary{}, err
		}
	}
	if ctx.Err() != nil {
		return Summary{}, context.Cause(ctx)
	}
	return w.sum, nil
}

// search searches file i of the batch. It reports problems with the file to the opener, and returns only errors that
// end the whole search.
func (w *worker) search(ctx context.Context, i int, path string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	w.sum.Files++
	f, err := open(string(w.query.Root), path)
	if err != nil {
		return w.report(ctx, i, err)
	}
	defer f.Close()
	var fatal error // an error of this search, not of the file
	in := readFunc(func(p []byte) (int, error) {
		if fatal = w.beforeRead(ctx); fatal != nil {
			return 0, fatal
		}
		return f.Read(p)
	})
	res, err := w.scanner.scan(in, w.query.Pattern, func(line int64, text []byte) error {
		fatal = w.match(ctx, i, line, text)
		return fatal
	})
	w.sum.Bytes += res.Bytes
	w.sum.Lines += res.Lines
	switch {
	case fatal != nil:
		return fatal
	case err != nil:
		return w.report(ctx, i, err)
	case res.Binary:
		found, err := w.found(ctx, i)
		if err == nil {
			found.Binary = true
		}
		return err
	}
	return nil
}

// open opens a regular file below root for reading. It rejects other kinds of file, which might block forever.
func open(root, path string) (*os.File, error) {
	if !filepath.IsLocal(path) {
		return nil, errors.New("path leads out of the root")
	}
	path = filepath.Join(root, path)
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	return os.Open(path)
}

// beforeRead returns an error if ctx is done, and sends matches that have waited longer than sendAfter.
func (w *worker) beforeRead(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if w.size > 0 && time.Since(w.since) > sendAfter {
		return w.send(ctx)
	}
	return nil
}

// report records err as the error of file i. It strips the path, which the opener knows.
func (w *worker) report(ctx context.Context, i int, err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	found, sendErr := w.found(ctx, i)
	if sendErr == nil {
		found.Err = err.Error()
	}
	return sendErr
}

// match adds a matching line of file i to the message. A long line is split across messages.
func (w *worker) match(ctx context.Context, i int, line int64, text []byte) error {
	found, err := w.found(ctx, i)
	if err != nil {
		return err
	}
	before := len(found.Lines)
	found.Lines = append(strconv.AppendInt(found.Lines, line, 10), ':')
	w.size += len(found.Lines) - before
	for len(text) > 0 {
		if found, err = w.found(ctx, i); err != nil {
			return err
		}
		n := min(len(text), MaxUp-w.size)
		found.Lines = append(found.Lines, text[:n]...)
		w.size += n
		text = text[n:]
	}
	found.Lines = append(found.Lines, '\n')
	w.size++
	return nil
}

// found returns the entry for file i in the current message. If the message is full, found sends it and starts
// another.
func (w *worker) found(ctx context.Context, i int) (*Found, error) {
	if w.size >= MaxUp {
		if err := w.send(ctx); err != nil {
			return nil, err
		}
	}
	if n := len(w.up.Found); n == 0 || w.up.Found[n-1].File != i {
		if w.size == 0 {
			w.since = time.Now()
		}
		w.up.Found = append(w.up.Found, Found{File: i})
		w.size += 32 // Approximate overhead of an entry.
	}
	return &w.up.Found[len(w.up.Found)-1], nil
}

// send sends the current message, after waiting until fewer than MaxUnacked are unacknowledged.
func (w *worker) send(ctx context.Context) error {
	select {
	case w.unacked <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := w.child.Send(ctx, w.up); err != nil {
		return err
	}
	w.up, w.size = Up{Found: w.up.Found[:0]}, 0 // Send has encoded the slice, so it can be reused.
	return nil
}

// readFunc adapts a function to [io.Reader].
type readFunc func(p []byte) (int, error)

// Read implements [io.Reader].
func (f readFunc) Read(p []byte) (int, error) { return f(p) }
