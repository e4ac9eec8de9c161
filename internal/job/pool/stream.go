package pool

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/worker"
)

const (
	// window is how many bytes of a job's messages are buffered in each direction, apart from the last message.
	window = 256 << 10
	// lastOutput is how many more bytes a canceled job may buffer, so that a slow caller does not delay its end.
	// Limit (pools): Unread output of a canceled job: {bytes}. The job waits, and further output may be dropped.
	lastOutput = 1 << 20
	// pumpGrace is how long a worker that has answered may take to read messages that the caller had sent before.
	pumpGrace = time.Second
)

// A message is a value from the worker, with its cost in flow control.
type message struct {
	value payload
	err   error // Why the frame has no valid value, or nil.
	size  int
}

// A duplex carries the messages of one job. It has two goroutines: forward passes the worker's messages from a
// buffer to the caller, and pump passes the caller's messages to the worker.
//
// A worker with flow control sends no more than the buffer holds, so a slow caller stalls only its own job. With
// any other worker, the pool stops reading the pipe while the buffer is full.
type duplex struct {
	wg        sync.WaitGroup
	forwarded chan struct{}      // Closed when forward has ended; nil if the stream was not started.
	pumped    chan struct{}      // Closed when pump has ended.
	stopPump  context.CancelFunc // Ends pump, unless it is writing.
	// These errors may be read when their goroutine has ended.
	forwardErr error // The caller cannot get a message.
	pumpErr    error // The worker cannot get a message.
	writeErr   error // The pipe may hold half a frame.

	mu       sync.Mutex // Guards what follows.
	changed  sync.Cond
	buffer   []message
	buffered int  // The total size of buffer, and of the message that is being forwarded.
	credit   int  // How many more bytes pump may send.
	canceled bool // The buffer may hold lastOutput more.
	dropping bool // Further messages are discarded.
	flushing bool // The worker has exited. The rest of its pipe is bounded, so put does not wait any more.
	closed   bool // No more messages come.
}

func newDuplex() *duplex {
	s := &duplex{credit: window}
	s.changed.L = &s.mu
	return s
}

// update calls f with mu held, and wakes the goroutines that wait for a change.
func (s *duplex) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

// put adds m to the buffer, and waits for room if necessary. If the worker is shared with other jobs, it drops the
// excess output of a canceled job instead, which would otherwise stall them.
func (s *duplex) put(m message, isShared bool) {
	s.update(func() {
		// flushing means that the worker has exited, so the rest is bounded and needs no limit. Once dropping is set,
		// all further messages are discarded.
		for !s.dropping && !s.flushing && s.isFull() {
			if s.dropping = s.canceled && isShared; !s.dropping {
				s.changed.Wait()
			}
		}
		if !s.dropping {
			s.buffer, s.buffered = append(s.buffer, m), s.buffered+m.size
		}
	})
}

// isFull reports whether the buffer has reached its limit. A canceled job gets extra room, so that its last output does
// not hold up its cleanup. s.mu is held.
func (s *duplex) isFull() bool {
	if s.canceled {
		return s.buffered >= window+lastOutput
	}
	return s.buffered >= window
}

// next waits for the next buffered message from the worker. previous is the message that the last call returned, which
// counted against the buffer until now. ok is false when the stream is closed and empty.
func (s *duplex) next(previous message) (m message, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buffered -= previous.size
	s.changed.Broadcast()
	for len(s.buffer) == 0 && !s.closed {
		s.changed.Wait()
	}
	if len(s.buffer) == 0 {
		return m, false
	}
	m = s.buffer[0]
	// Clear the element, so that its value can be garbage collected.
	s.buffer[0] = message{}
	s.buffer = s.buffer[1:]
	return m, true
}

func (s *duplex) addCredit(n int) { s.update(func() { s.credit += n }) }

// awaitCredit subtracts spent, the size of the last message, from the credit, the bytes that the worker is ready to
// receive. It waits until the credit is positive, and returns false if ctx is done.
func (s *duplex) awaitCredit(ctx context.Context, spent int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.credit -= spent; s.credit <= 0 && ctx.Err() == nil; {
		s.changed.Wait()
	}
	return ctx.Err() == nil
}

// startStream tells the caller that j has started, and starts two goroutines: forward passes the worker's messages to
// the caller, and pump passes the caller's to the worker. finishStream waits for them.
func (p *Pool) startStream(w *proc, j *job) {
	s := j.stream
	// A canceled job gets more room in the buffer, so that its last output does not hold up its cleanup.
	context.AfterFunc(j.activeCtx, func() { s.update(func() { s.canceled = true }) })
	_ = j.opener.Started(j.activeCtx, null) // It fails only if the job is canceled.
	ctx, cancel := context.WithCancel(j.activeCtx)
	s.forwarded, s.pumped = make(chan struct{}), make(chan struct{})
	// The cancel goes through update, which wakes a pump that waits for flow-control credit.
	s.stopPump = func() { s.update(cancel) }
	s.wg.Go(func() { // Ends when the stream is closed, and the caller has read it or j.outputCtx is done.
		defer close(s.forwarded)
		p.forward(w, j)
	})
	s.wg.Go(func() { // Ends when ctx is done, and the worker has read the last frame or is gone.
		defer close(s.pumped)
		p.pump(ctx, w, j)
	})
}

// forward sends the buffered messages to the caller, and returns their credit to the worker.
//
// A message that cannot be delivered cancels the job, and the rest is discarded. Credit, the number of bytes that the
// worker may send, is returned in batches of half the buffer's size (window), and only to workers that support flow
// control.
func (p *Pool) forward(w *proc, j *job) {
	s, owed := j.stream, 0
	// next frees the buffer space of the message that it is given, and waits for another.
	for m, ok := s.next(message{}); ok; m, ok = s.next(m) {
		err := m.err
		if err == nil && s.forwardErr == nil { // After a lost message, the rest would be a stream with a gap.
			err = j.opener.Send(j.outputCtx, m.value)
		}
		// Only the first error counts, and none after the job was canceled, which ends activeCtx.
		if err != nil && j.activeCtx.Err() == nil && s.forwardErr == nil {
			s.forwardErr = err // It is too large, for example.
			p.cancelJob(j)
		}
		if owed += m.size; owed >= window/2 && w.has(worker.FeatureFlow) {
			// Free the room before granting credit, so that the goroutine that reads from the worker never waits for
			// it. m.size is zeroed below, so that next does not free it again.
			s.update(func() { s.buffered -= m.size })
			// That goroutine also notices a broken connection.
			_ = w.conn.Write(&worker.Frame{Kind: worker.KindCredit, ID: j.id, Credit: owed})
			owed, m.size = 0, 0
		}
	}
}

// pump sends the messages of the caller to the worker, until they end or ctx is done.
//
// A worker with flow control gets a message only while it has room for more bytes (credit). spent is the size of the
// previous message, which awaitCredit deducts. A message that cannot be read or encoded cancels the job. The worker is
// told of the end of the input only if the input is complete.
func (p *Pool) pump(ctx context.Context, w *proc, j *job) {
	s, spent := j.stream, 0
	for sent, err := range j.opener.All(ctx) {
		var f *worker.Frame
		if err == nil {
			f, err = w.messageFrame(j, sent)
		}
		if err != nil {
			if ctx.Err() == nil {
				s.pumpErr = fmt.Errorf("message of the opener: %w", err)
				p.cancelJob(j)
			}
			return
		}
		if w.has(worker.FeatureFlow) && !s.awaitCredit(ctx, spent) {
			return
		}
		if spent, s.writeErr = w.conn.WriteSized(f); s.writeErr != nil {
			return
		}
	}
	if ctx.Err() == nil {
		s.writeErr = w.conn.Write(&worker.Frame{Kind: worker.KindMessage, ID: j.id, End: true})
	}
}

// closeStream ends the stream of a job that w has answered. It waits until the caller has got all messages, unless
// the job is canceled. It reports whether w can still read frames.
//
// A stream that never started means that the call could not be written. If a worker with one job does not read a
// pending message within pumpGrace, the write is aborted, which may leave half a frame in the pipe.
func (j *job) closeStream(w *proc) (isFit bool) {
	s := j.stream
	// forwarded is nil until the stream starts. It closes when the output is delivered, and pumped when the input
	// stops.
	if s.forwarded == nil {
		return false
	}
	s.update(func() { s.closed = true })
	s.stopPump()
	select {
	case <-s.forwarded:
	case <-j.activeCtx.Done():
	}
	select {
	case <-s.pumped:
	case <-time.After(pumpGrace):
		if w.cfg.Concurrency == 1 { // Otherwise the deadline would also cut the frames of other jobs.
			_ = w.in.SetWriteDeadline(time.Now())
			<-s.pumped
			return false
		}
		<-s.pumped
	}
	return s.writeErr == nil
}

// finishStream waits for the goroutines of a job that has ended, and records their errors.
//
// If messages are still unread, the caller of a canceled job gets outputWait to read them, so that it cannot hold up
// the pool.
func (j *job) finishStream() {
	s := j.stream
	// The stream never started, so it has no goroutines.
	if s.forwarded == nil {
		return
	}
	s.update(func() { s.closed = true })
	// Stop passing input to the worker. forwarded is closed once all output has been passed to the caller.
	s.stopPump()
	select {
	case <-s.forwarded:
	default:
		j.limitOutput(outputWait)
	}
	s.wg.Wait()
	// The pool canceled the job for these errors, so they take precedence over the worker's answer.
	j.fail(s.pumpErr)
	j.fail(s.forwardErr)
}
