package pool

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// orphanWait is how long output is read after the end of a worker. A process that could
// not be killed may still hold it open.
const orphanWait = time.Second

// A proc is a worker and its process.
type proc struct {
	id     uint64
	link   // Zero until it is started.
	stderr tail
	exit   process.Exit // Set when it is gone.

	killCtx context.Context    // Done when the process must be killed at once.
	kill    context.CancelFunc // Cancels killCtx.

	// What follows is guarded by the pool's mu.
	failure  error              // Why it is broken, or has ended by itself.
	stop     context.CancelFunc // Begins to end the process by the ladder.
	jobDone  chan struct{}      // Closed when its job reads no more frames; nil if it has no job.
	job      *job               // The job that reads its frames, or nil.
	asked    *job               // The job whose cancel it was sent, after which it may stay.
	cancel   *job               // The job whose cancel askToEnd still has to send to it.
	last     *job               // The job whose cancel is the reason to end it.
	used     bool               // Whether it has had a job.
	leaving  bool               // Whether it was ordered to end.
	answered chan struct{}      // Closed when it has answered after that order.
}

// start starts a worker. If j is not nil, the worker is a program for that job only. mu
// is held.
func (p *Pool) start(id uint64, j *job) {
	ctx, stop := context.WithCancel(context.Background())
	w := &proc{id: id, stop: stop, answered: make(chan struct{})}
	w.killCtx, w.kill = context.WithCancel(p.killCtx)
	if j == nil {
		w.stderr.secret = rand.Text()
	}
	p.workers[id] = w
	if j != nil {
		j.worker = w
		w.stderr.begin(j.label())
	}
	p.wg.Go(func() { // Ends with the process, whose end the Ladder limits.
		defer stop()
		defer w.kill()
		if j != nil {
			p.runProgram(ctx, w, j)
		} else {
			p.runWorker(ctx, w)
		}
	})
}

// runWorker starts a worker and returns when it has ended: by itself, or because ctx was
// done.
func (p *Pool) runWorker(ctx context.Context, w *proc) {
	err := p.prepare(ctx, w)
	if err == nil {
		p.step(input{event: ready, worker: w.id})
		p.started(nil)
		select {
		case <-ctx.Done():
		case <-w.tree.Exited():
		}
	}
	if w.tree != nil {
		defer w.in.Close()
		defer w.out.Close()
		w.exit = p.end(w)
	}
	p.finish(w, err)
}

// prepare starts the process and waits until it is ready.
func (p *Pool) prepare(ctx context.Context, w *proc) error {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.StartTimeout)
	defer cancel()
	err := p.launch(ctx, w)
	if err == nil {
		err = p.awaitHello(ctx, w)
	}
	if err == nil {
		err = w.tree.KeepTmp()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it was not ready for jobs within %v", p.cfg.StartTimeout)
	}
	return err
}

// launch starts the process.
func (p *Pool) launch(ctx context.Context, w *proc) (err error) {
	c := p.cfg.command()
	c.Stdout, c.Stderr, c.Restrictions = p.echo(w, "stdout"), p.echo(w, "stderr"), p.rights
	w.link, err = dial(ctx, p.group, c)
	return err
}

// A link is a connection with a process that should be a worker.
type link struct {
	tree    *process.Tree
	in, out *os.File // Our ends of its descriptors 3 and 4.
	conn    *worker.Conn
}

// dial starts a process that has the descriptors of a worker.
func dial(ctx context.Context, group *process.Group, c process.Command) (l link, err error) {
	in, ours, err := os.Pipe()
	if err != nil {
		return l, err
	}
	out, theirs, err := os.Pipe()
	if err != nil {
		return l, errors.Join(err, in.Close(), ours.Close())
	}
	c.Env = append(c.Env, worker.Env+"="+strconv.Itoa(worker.Version))
	c.Files = []*os.File{in, theirs}
	tree, err := group.StartTree(ctx, c)
	if err != nil {
		return l, errors.Join(err, ours.Close(), out.Close())
	}
	return link{tree, ours, out, worker.NewConn(out, ours)}, nil
}

// awaitHello waits for the worker's first frame, until ctx is done.
func (p *Pool) awaitHello(ctx context.Context, w *proc) error {
	interrupted := context.AfterFunc(ctx, func() { _ = w.out.SetReadDeadline(time.Unix(1, 0)) })
	f, err := w.conn.Read()
	if !interrupted() {
		return context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("it sent no hello: %w", err)
	}
	return p.accept(f)
}

// checkHello checks a worker's first frame.
func checkHello(f *worker.Frame) error {
	switch {
	case f.Kind != worker.KindHello:
		return &worker.BadFrame{Why: fmt.Sprintf("%q before hello", f.Kind)}
	case f.Version != worker.Version:
		return fmt.Errorf("it speaks version %d of the worker protocol, this node speaks %d: use a worker library of the same release", f.Version, worker.Version)
	case len(f.Endpoints) == 0:
		return errors.New("it declares no endpoints")
	}
	for i, d := range f.Endpoints {
		if err := identity.CheckName(d.Name); err != nil {
			return fmt.Errorf("it declares an endpoint with a bad name: %w", err)
		}
		if slices.ContainsFunc(f.Endpoints[:i], func(o worker.Declared) bool { return o.Name == d.Name }) {
			return fmt.Errorf("it declares the endpoint %q twice", d.Name)
		}
	}
	return nil
}

// accept checks a worker's hello. The first one decides which endpoints the pool has.
func (p *Pool) accept(f *worker.Frame) error {
	if err := checkHello(f); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.serves == nil {
		p.serves = f.Endpoints
	}
	for _, d := range p.serves {
		if !slices.Contains(f.Endpoints, d) {
			return fmt.Errorf("it does not declare %q, as the first worker did; restart the pool if the program has changed", d.Name)
		}
	}
	return nil
}

// started passes to Start the outcome of the first worker: nil if it is ready. Later calls have no effect.
func (p *Pool) started(err error) {
	select {
	case p.first <- err:
	default:
	}
}

// end ends the worker's process, and returns when it is gone.
func (p *Pool) end(w *proc) process.Exit {
	process.Widen(w.out) // A slow reader must not keep the worker from ending in time.
	exit := w.tree.Stop(w.killCtx, func(ctx context.Context) { p.askToEnd(ctx, w) })
	// A surviving process may hold the pipe open, and only Linux can tell that there is none.
	if exit.Survivors > 0 || runtime.GOOS != "linux" {
		_ = w.out.SetReadDeadline(time.Now().Add(orphanWait))
	}
	return exit
}

// askToEnd asks the worker to end by itself. If its job was canceled, it sends the cancel frame and waits for
// the answer. Then it closes the worker's descriptor 3. It returns early if the worker cannot be asked, so that
// the ladder goes on to SIGINT.
func (p *Pool) askToEnd(ctx context.Context, w *proc) {
	p.mu.Lock()
	asked, canceled := w.asked, w.cancel
	p.mu.Unlock()
	deadline, _ := ctx.Deadline()
	_ = w.in.SetWriteDeadline(deadline)
	if asked != nil || canceled != nil && canceled.sendCancel(w) != nil {
		return // The worker has had its time to answer, or does not read.
	}
	if canceled != nil {
		select {
		case <-w.answered:
		case <-ctx.Done():
			return
		}
	}
	_ = w.in.Close()
	<-ctx.Done()
}

// endJob detaches w from its job, and passes in to the machine. why is the error of a broken worker, or nil.
func (p *Pool) endJob(w *proc, in input, why error) {
	if in.event == answered && p.cfg.Recycle.Memory > 0 {
		in.memory, _ = w.tree.Memory(int64(p.cfg.Recycle.Memory))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if in.event == answered && !w.leaving {
		w.job.stderr = new(w.stderr.String())
		w.stderr.end() // What its job has written ends with the job.
	}
	if !w.leaving {
		w.failure, w.asked = why, nil
	} else if in.event == answered {
		close(w.answered)
		p.count.Late++
	}
	close(w.jobDone)
	w.jobDone, w.job = nil, nil
	p.advance(in)
}

// countLate counts a frame about a job that has ended.
func (p *Pool) countLate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count.Late++
}

// finish reports to the machine that w is gone, after its job has read all frames. why is the error of its
// start, if that has failed.
func (p *Pool) finish(w *proc, why error) {
	p.mu.Lock()
	for w.jobDone != nil {
		jobDone := w.jobDone
		w.job.limitOutput(outputWait)
		p.mu.Unlock()
		<-jobDone // The job only has to pass on what has come.
		p.mu.Lock()
	}
	if w.failure == nil && !w.leaving {
		w.failure = cmp.Or(why, io.EOF)
	}
	if w.failure != nil {
		w.failure = p.explain(w)
		if !w.used { // Otherwise the error may quote the output of another caller's job.
			p.failure = w.failure
		}
		p.count.Failed++
	}
	p.remove(w, gone)
	p.mu.Unlock()
	p.report(w)
}

// remove counts how w ended, and passes the event as, which is gone or unstarted, to the machine. mu is held.
func (p *Pool) remove(w *proc, as event) {
	p.meter.ended(w.exit)
	p.reporter.exited(w)
	switch {
	case w.failure != nil: // It ended by itself, or was broken.
	case w.exit.Rung == process.Asked:
		p.count.Asked++
	case w.exit.Rung == process.Interrupted:
		p.count.Interrupted++
	case w.exit.Rung == process.Terminated:
		p.count.Terminated++
	case w.exit.Rung == process.Killed:
		p.count.Killed++
	}
	p.count.Survivors += uint64(w.exit.Survivors)
	delete(p.workers, w.id)
	p.advance(input{event: as, worker: w.id})
}

// report logs that w has failed, or has left processes behind.
func (p *Pool) report(w *proc) {
	if w.failure != nil {
		p.log.Warn("worker failed", slog.String("program", p.name()), slog.Uint64("worker", w.id), p.failureAttr(w))
		p.started(w.failure)
	}
	if n := w.exit.Leftovers; n > 0 {
		p.log.Warn("processes left behind", slog.String("program", p.name()), slog.Uint64("worker", w.id), slog.Int("processes", n))
	}
	if err := w.exit.TmpError; err != nil {
		p.log.Warn("temporary directory not removed", slog.String("program", p.name()), slog.Uint64("worker", w.id), slog.String("error", err.Error()))
	}
	if n := w.exit.Survivors; n > 0 {
		p.log.Error("processes cannot be killed", slog.String("program", p.name()), slog.Uint64("worker", w.id), slog.Int("processes", n))
	}
}

// explain returns the failure of w for the caller of its job. If the worker only closed its pipe, the exit
// status of its process says more, so explain returns that.
func (p *Pool) explain(w *proc) error {
	exit := newExitError(w.exit, w.stderr.String())
	switch {
	case w.tree == nil:
		return w.failure
	case w.exit.Exceeded != 0:
		return p.exceeded(w, w.exit.Exceeded)
	case errors.Is(w.failure, io.EOF) || errors.Is(w.failure, syscall.EPIPE):
		return exit
	case exit.Stderr == "":
		return w.failure
	}
	return fmt.Errorf("%w: %s", w.failure, exit.Stderr)
}
