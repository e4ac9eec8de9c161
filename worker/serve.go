package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

const (
	// lastWords is how long a job may take to end after the node has closed
	// descriptor 3.
	lastWords = time.Second
	// waiting is how many messages a job may leave unread. With one more, the
	// worker stops reading, so it does not see a cancel either. The node then
	// ends it by signals.
	waiting = 1024
)

// ErrNoNode is returned by [Serve] if the program was not started by a node.
var ErrNoNode = errors.New("worker: not started by a node: add the program to a pool, or test it with: node worker check COMMAND")

// ErrNodeGone is the [context.Cause] of a job whose node has ended or no longer needs
// this process.
var ErrNodeGone = errors.New("worker: the node has closed descriptor 3")

// Canceled is the [context.Cause] of a job that was canceled.
type Canceled struct {
	Canceller string // who canceled the job
	Reason    string
}

// Error returns who canceled the job, and the reason.
func (c *Canceled) Error() string { return "canceled by " + c.Canceller + ": " + c.Reason }

// Is reports whether target is [context.Canceled].
func (c *Canceled) Is(target error) bool { return target == context.Canceled }

// Serve runs jobs, one after the other. It returns when the node no longer needs this
// process; main should then return, too. Serve may be called once.
func Serve(endpoints ...Endpoint) error {
	if os.Getenv(Env) == "" {
		return ErrNoNode
	}
	// Programs that jobs start must inherit neither the variable nor the descriptors.
	_ = os.Unsetenv(Env)
	own(3)
	own(4)
	in, out := os.NewFile(3, "jobs"), os.NewFile(4, "results")
	return serve(NewConn(in, out), endpoints)
}

// stderr is what the node reads, even if the program changes [os.Stderr].
var stderr = os.Stderr

// A server is the state of [Serve].
type server struct {
	conn      *Conn
	endpoints []Endpoint
	wg        sync.WaitGroup // the goroutine that reads, and the one that runs a job
	ended     chan error     // gets one value: why reading ended
	job       *Job           // the latest; only the goroutine that reads uses it
}

func serve(conn *Conn, endpoints []Endpoint) error {
	hello := Frame{Kind: KindHello, Version: Version}
	for _, e := range endpoints {
		hello.Endpoints = append(hello.Endpoints, e.Declared)
	}
	if err := conn.Write(&hello); err != nil {
		return err
	}
	before := &Job{stop: func(error) {}, done: make(chan struct{})} // The first one, which is over.
	close(before.done)
	s := &server{conn: conn, endpoints: endpoints, ended: make(chan error, 1), job: before}
	s.wg.Go(s.read) // Ends with the connection.
	err := <-s.ended
	s.job.stop(ErrNodeGone)
	select {
	case <-s.job.done:
	case <-time.After(lastWords): // The end of the process is its end.
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return err
}

// read reads frames. When a call arrives, it starts another goroutine that reads on,
// and runs the job itself: so a job starts without a switch to another thread.
func (s *server) read() {
	for {
		f, err := s.conn.Read()
		switch {
		case err != nil:
			s.ended <- err
			return
		case f.Kind == KindPing:
			_ = s.conn.Write(&Frame{Kind: KindPong}) // If this fails, so does the next Read.
		case f.Kind == KindCall:
			<-s.job.done // The node sends one job at a time, so this does not block.
			j, e := s.begin(f)
			s.job = j
			s.wg.Go(s.read)
			j.do(e, f)
			return
		case f.ID == s.job.id:
			s.job.hear(f)
		}
	}
}

// begin returns the job that f asks for, and its endpoint.
func (s *server) begin(f *Frame) (*Job, Endpoint) {
	j := &Job{Traceparent: f.Traceparent, Baggage: f.Baggage, id: f.ID, conn: s.conn, done: make(chan struct{})}
	j.ctx, j.stop = context.WithCancelCause(context.WithValue(context.Background(), infoKey{}, Info{f.JobID, f.Node, f.Caller, f.CallerID}))
	if f.DeadlineMS > 0 {
		j.ctx, j.release = context.WithTimeout(j.ctx, time.Duration(f.DeadlineMS)*time.Millisecond)
	}
	i := slices.IndexFunc(s.endpoints, func(e Endpoint) bool { return e.Name == f.Endpoint })
	if i < 0 {
		return j, Endpoint{run: func(context.Context, *Job, json.RawMessage) (any, error) {
			return nil, fmt.Errorf("%w %q", errNoEndpoint, f.Endpoint)
		}}
	}
	if s.endpoints[i].Streams {
		j.in = make(chan json.RawMessage, waiting)
	}
	return j, s.endpoints[i]
}

var errNoEndpoint = errors.New("the worker has no endpoint")

// do runs the job and sends its last frame, even if e panics or calls
// runtime.Goexit.
func (j *Job) do(e Endpoint, f *Frame) {
	end := &Frame{Kind: KindError, ID: j.id, Type: "panic", Message: "the endpoint exited its goroutine"}
	defer close(j.done)
	defer func() {
		if r := recover(); r != nil {
			end.Message, end.Trace = fmt.Sprint(r), string(debug.Stack())
		}
		if err := j.conn.Write(end); err != nil { // The node is gone, or the result is too long.
			_ = j.conn.Write(failure(j.id, err))
		}
		j.stop(nil)
		if j.release != nil {
			j.release()
		}
	}()
	if f.Mark != "" {
		_, _ = stderr.WriteString(f.Mark + "\n")
	}
	end = j.run(e, f)
}

// run returns the frame that ends the job.
func (j *Job) run(e Endpoint, f *Frame) *Frame {
	ret, err := e.run(j.ctx, j, f.Arg)
	if _, canceled := errors.AsType[*Canceled](context.Cause(j.ctx)); canceled {
		return &Frame{Kind: KindCanceled, ID: j.id}
	}
	if err != nil {
		return failure(j.id, err)
	}
	value, err := json.Marshal(ret)
	if err != nil {
		return failure(j.id, err)
	}
	return &Frame{Kind: KindResult, ID: j.id, Value: value}
}

// failure returns the frame that ends a job with err. Its type is the Go type of err,
// without the wrappers of fmt.Errorf.
func failure(id uint64, err error) *Frame {
	inner := err
	for u := errors.Unwrap(inner); u != nil && reflect.TypeOf(inner).String() == "*fmt.wrapError"; u = errors.Unwrap(inner) {
		inner = u
	}
	return &Frame{Kind: KindError, ID: id, Type: reflect.TypeOf(inner).String(), Message: err.Error()}
}

// hear handles a frame for the latest job, which may be over.
func (j *Job) hear(f *Frame) {
	switch {
	case f.Kind == KindCancel:
		j.stop(&Canceled{cmp.Or(f.Canceller, "somebody"), cmp.Or(f.Reason, "requested")})
	case f.Kind != KindMessage || j.in == nil || j.ended: // Ignored.
	case f.End:
		j.ended = true
		close(j.in)
	default:
		select {
		case j.in <- f.Value:
		case <-j.done:
		}
	}
}
