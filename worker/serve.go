package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/worker/internal/tracing"
)

// exitTimeout is how long jobs may take to end after the node has closed descriptor 3.
const exitTimeout = time.Second

// ErrNoNode is returned by [Serve] if the program was not started by a node.
var ErrNoNode = errors.New("worker: not started by a node: add the program to a pool, or test it with: tandem worker check COMMAND")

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

// Serve runs jobs: one after the other, or as many at once as the setting "concurrency" of
// the pool says. It returns when the node no longer needs this process; main should then
// return, too. Serve may be called once.
//
// If the program catches SIGTERM or SIGINT, its endpoints may return early. So on Linux, no job succeeds after such a
// signal, and the node replaces the worker.
func Serve(endpoints ...Endpoint) error {
	if os.Getenv(Env) == "" {
		return ErrNoNode
	}
	// Programs that jobs start must inherit neither the variable nor the descriptors.
	_ = os.Unsetenv(Env)
	closeOnExec(3)
	closeOnExec(4)
	concurrency, _ := strconv.Atoi(os.Getenv(EnvConcurrency))
	s := &server{conn: NewConn(os.NewFile(3, "jobs"), os.NewFile(4, "results")), endpoints: endpoints, marks: stderr}
	setTraps()
	s.signals = &signalWatch{conn: s.conn}
	defer tracing.Flush()
	defer s.awaitJobs()
	return s.serve(concurrency)
}

// ServeConn runs jobs from conn, for a worker that is not a process of its own, as in a test. It runs up to concurrency
// jobs at once, and writes no marks to standard error. When the input of conn ends, it cancels the jobs, and returns
// when all of them have ended.
func ServeConn(conn *Conn, concurrency int, endpoints ...Endpoint) error {
	s := &server{conn: conn, endpoints: endpoints, marks: io.Discard}
	defer s.wg.Wait()
	return s.serve(concurrency)
}

// stderr is the file that the node reads, even if the program changes [os.Stderr].
var stderr = os.Stderr

// A server is the state of [Serve].
type server struct {
	conn      *Conn
	endpoints []Endpoint
	signals   *signalWatch    // nil unless the worker is a process of its own
	marks     io.Writer       // gets the mark of each job
	ctx       context.Context // the parent of the jobs' contexts; done when the node is gone
	running   chan struct{}   // a semaphore with one value for each running job
	wg        sync.WaitGroup  // the goroutine that reads, and those that run jobs
	ended     chan error      // gets one value: why reading has ended
	jobs      sync.Map        // the running jobs, by id
}

// serve sends hello and runs jobs until the input ends. Then it cancels the jobs.
func (s *server) serve(concurrency int) error {
	// The first call may be large, and only that call tells the node's limit.
	s.conn.maxRead.Store(math.MaxInt32)
	if err := s.conn.Write(s.hello()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	s.ctx = ctx
	s.running = make(chan struct{}, max(1, concurrency))
	s.ended = make(chan error, 1)
	s.wg.Go(s.read) // Ends with the connection.
	s.wg.Go(func() { s.signals.poll(ctx) })
	err := <-s.ended
	cancel(ErrNodeGone)
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// hello returns the first frame.
func (s *server) hello() *Frame {
	hello := &Frame{Kind: KindHello, Version: Version, LostAfter: map[string]string{}, Defaults: map[string]Defaults{}}
	hello.Features = []Feature{FeatureConcurrent, FeatureFlow, FeatureBinary, FeaturePing, FeatureFloats}
	arguments := make(map[string]uint64)
	for _, e := range s.endpoints {
		hello.Endpoints = append(hello.Endpoints, e.Declared)
		arguments[e.Name] = attempt.TypeHash(e.argument)
		if e.lostAfter < 0 {
			hello.LostAfter[e.Name] = "never"
		} else if e.lostAfter > 0 {
			hello.LostAfter[e.Name] = e.lostAfter.String()
		}
		if e.defaults != (Defaults{}) {
			hello.Defaults[e.Name] = e.defaults
		}
		if e.schedule != nil {
			schedule := *e.schedule
			schedule.Endpoint = e.Name
			hello.Schedules = append(hello.Schedules, schedule)
		}
	}
	hello.CodeHash = attempt.CodeHash(arguments)
	return hello
}

// awaitJobs waits until no job runs, for at most exitTimeout. Jobs that take longer end
// with the process.
func (s *server) awaitJobs() {
	timeout := time.After(exitTimeout)
	for range cap(s.running) {
		select {
		case s.running <- struct{}{}:
		case <-timeout:
			return
		}
	}
}

// read reads frames. When a call arrives, read starts another goroutine that reads on,
// and runs the job itself, so that the job starts without a switch to another thread.
func (s *server) read() {
	for {
		f, size, err := s.conn.ReadSized()
		switch {
		case err != nil:
			s.ended <- err
			return
		case f.Kind == KindPing:
			_ = s.conn.Write(&Frame{Kind: KindPong}) // If this fails, so does the next Read.
		case f.Kind == KindCall:
			s.run(f)
			return
		default:
			if j, ok := s.jobs.Load(f.ID); ok {
				j.(*Job).receive(f, size)
			}
		}
	}
}

// run registers the job of call, passes the reading on to a new goroutine, and runs the job.
func (s *server) run(call *Frame) {
	// The node keeps to the concurrency, so this waits at most for a job that has just sent its last frame.
	s.running <- struct{}{}
	defer func() { <-s.running }()
	s.conn.maxWrite.Store(int64(call.MaxBytes))
	e := s.endpoint(call.Endpoint)
	j := newJob(s.ctx, s.conn, call, e.Streams)
	s.jobs.Store(j.id, j)
	defer s.jobs.CompareAndDelete(j.id, j)
	s.wg.Go(s.read)
	if call.Mark != "" {
		_, _ = io.WriteString(s.marks, call.Mark+"\n")
	}
	j.run(e, call, s.signals)
}

var errNoEndpoint = errors.New("the worker has no endpoint")

// endpoint returns the endpoint of that name, or one that fails its job.
func (s *server) endpoint(name string) Endpoint {
	if i := slices.IndexFunc(s.endpoints, func(e Endpoint) bool { return e.Name == name }); i >= 0 {
		return s.endpoints[i]
	}
	return Endpoint{run: func(context.Context, *Job, *Frame) (any, error) {
		return nil, fmt.Errorf("%w %q", errNoEndpoint, name)
	}}
}
