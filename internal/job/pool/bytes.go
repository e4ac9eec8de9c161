package pool

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/archive"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/worker"
)

// maxChunk limits the bytes of a program's output in one message.
const maxChunk = 32 << 10

// chunks has buffers for output. Allocating two for each job would keep the garbage collector busy.
var chunks = sync.Pool{New: func() any { return new([maxChunk]byte) }}

// execs returns, for each endpoint of a program that uses standard input and output instead of the worker protocol, the
// variant that tandem exec calls, which streams raw bytes. It skips a variant whose name is invalid, or is already
// configured as an endpoint.
func (e *Entrance) execs() (all []cluster.Endpoint) {
	for _, d := range e.serves {
		task := jobs.ExecOf(d.Name)
		if slices.Contains(e.serves, worker.Declared{Name: string(task), Streams: true}) || identity.CheckName(string(task)) != nil {
			continue
		}
		// A caller that sends faster than the program reads must wait.
		all = append(all, task.Serve(served{e, string(task)}.acceptProgram).WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks}))
	}
	return all
}

// acceptProgram serves a request of tandem exec. It checks the caller and the request, runs the program when a slot is
// free, and returns how it exited. A nonzero status is a result for the caller, so it is reported as a failure but not
// returned as an error.
func (s served) acceptProgram(ctx context.Context, opener *byteOpener, arg jobs.ExecArgs) (none jobs.Exit, err error) {
	takeOver(ctx)
	// Count the job, so that a drain of the actor waits for it.
	if err := s.enterJob(ctx); err != nil {
		return none, err
	}
	defer s.leave(&s.jobs)
	if err := s.pool.admitJob(ctx); err != nil {
		return none, err
	}
	args := make([]string, len(arg.Args))
	for i, a := range arg.Args {
		args[i] = string(a)
	}
	if err := checkArgs(args); err != nil {
		return none, badArgument(s.name, err)
	}
	// The settings say which variables, directories and files a caller may pass.
	if err := s.pool.config().accepts(&arg); err != nil {
		return none, err
	}
	c := &byteClient{opener: opener, arg: &arg}
	// merge sends standard error to standard output. sendsStderr says that the caller gets all of standard error, so
	// that errors need not quote it.
	run := &program{args: args, env: environ(arg.Env), dir: arg.Dir, client: c, merge: arg.Merge, sendsStderr: true}
	err = s.pool.schedule(&job{ctx: ctx, endpoint: s.name, program: run})
	if c.failure != nil && !errors.As(err, new(*attempt.Snooze)) {
		driver.ReportFailure(ctx, fault.Sane(c.failure))
	}
	return c.exit, err
}

// byteOpener is the pool's end of a context with the caller of an [jobs.Exec].
type byteOpener = cluster.Child[cluster.None, []byte, jobs.Output]

// A byteClient is the [client] of an [jobs.Exec].
type byteClient struct {
	opener     *byteOpener
	arg        *jobs.ExecArgs
	hasStarted bool
	unread     []byte // The rest of the message with which an archive has ended.
	received   archive.Unpacked
	exit       jobs.Exit
	failure    error // Set if the exit status is not 0. It is reported, but not returned.
}

// started tells the caller that the job has started. It does so only once, because a job with files starts before its
// program does.
func (c *byteClient) started(ctx context.Context) {
	if !c.hasStarted {
		c.hasStarted = true
		_ = c.opener.Started(ctx, cluster.None{}) // It fails only if ctx is done.
	}
}

// stdin copies the caller's input to the program, beginning with the bytes that followed the archive of files. Write
// errors are ignored, because a program may close its input.
func (c *byteClient) stdin(ctx context.Context, in io.Writer) error {
	if len(c.unread) > 0 {
		_, _ = in.Write(c.unread)
	}
	for data, err := range c.opener.All(ctx) {
		if err != nil {
			return err
		}
		if _, err := in.Write(data); err != nil {
			return nil
		}
	}
	return nil
}

func (c *byteClient) stdout(ctx context.Context, out io.Reader) error {
	return c.pass(ctx, out, func(data []byte) jobs.Output { return jobs.Output{Stdout: data} })
}

func (c *byteClient) stderr(ctx context.Context, errs io.Reader) error {
	return c.pass(ctx, errs, func(data []byte) jobs.Output { return jobs.Output{Stderr: data} })
}

// pass reads the output stream from until it ends, and sends each chunk to the caller. as wraps a chunk in the message
// for standard output or standard error.
func (c *byteClient) pass(ctx context.Context, from io.Reader, as func(data []byte) jobs.Output) error {
	data := chunks.Get().(*[maxChunk]byte)
	defer chunks.Put(data)
	for {
		n, err := from.Read(data[:])
		if n > 0 {
			if err := c.opener.Send(ctx, as(data[:n])); err != nil {
				return err
			}
		}
		// A read error only ends the output: the program exited, or the wait for its surviving processes timed out.
		if err != nil {
			return nil
		}
	}
}

// ended records the program's exit for the caller. It returns nil, because any exit status is a regular result of an
// exec. A nonzero status is also kept as a failure, for telemetry only.
func (c *byteClient) ended(exit process.Exit, _ string) error {
	c.exit = exitOf(exit)
	c.exit.Leftovers = exit.Leftovers
	if exit.Code != 0 {
		// The error quotes no standard error, because the caller already received all of it.
		c.failure = newExitError(exit, "")
	}
	return nil
}

// exitOf converts exit to the form that shells use: the exit status, or 128 plus the number of the signal that ended
// the program.
func exitOf(exit process.Exit) jobs.Exit {
	if exit.Signal == 0 {
		return jobs.Exit{Status: uint8(exit.Code)} // Systems keep only these bits.
	}
	return jobs.Exit{Status: signaled + uint8(exit.Signal), Signal: exit.Signal.String()} // There are at most 64 signals.
}

// signaled is what shells add to the number of the signal that has ended a program.
const signaled = 128
