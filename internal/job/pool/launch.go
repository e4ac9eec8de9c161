package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// errNotReady is matched by the failure of a worker that has not said hello within Config.StartTimeout.
var errNotReady = errors.New("it was not ready for jobs")

// prepare starts the process of w, and waits up to StartTimeout for its hello, the frame that says that it is ready.
func (p *Pool) prepare(ctx context.Context, w *proc) error {
	ctx, cancel := context.WithTimeout(ctx, w.cfg.StartTimeout)
	defer cancel()
	err := p.launch(ctx, w)
	if err == nil {
		err = p.awaitHello(ctx, w)
	}
	if err == nil {
		// Flush the output of the start, so that it is not attributed to the first job.
		w.tree.Sync()
		// Files from the start must survive the clearing of the temporary directory after each job.
		err = w.tree.KeepTmp()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w within %v", errNotReady, w.cfg.StartTimeout)
	}
	return err
}

// launch starts or forks the process of w, and connects to it. HTTP and MCP servers get an adapter that speaks the
// worker protocol for them. Other workers get the secret with which they tag each job's output.
func (p *Pool) launch(ctx context.Context, w *proc) (err error) {
	c := w.cfg.workerCommand(w.slot)
	c.Stdout, c.Stderr = p.echo(w, "stdout"), p.echo(w, "stderr")
	// The router sees the output before the log, and passes it to the job that printed it.
	c.Tap = w.router.Tap
	if w.cfg.Protocol == HTTP {
		return p.launchServer(ctx, w, c)
	}
	if w.cfg.Protocol == MCP {
		return p.launchMCP(ctx, w, c)
	}
	// A worker is killed when its job misses a hard deadline. IsWorker spares it if the job's answer already waits in
	// the pipe, because the job then finished in time.
	c.IsWorker = true
	// The variable that TapEnv names tells the worker which pipes lead to the router, so that it writes tags only to
	// these.
	c.Env, c.TapEnv = append(c.Env, worker.EnvOutput+"="+w.router.Secret), worker.EnvPipes
	if w.cfg.Fork {
		w.tree, w.in, w.out, err = w.cfg.forker.dial(ctx, w.slot, c)
	} else {
		w.tree, w.in, w.out, err = Dial(ctx, p.group, c)
	}
	w.conn = worker.NewConn(w.out, w.in)
	return err
}

// A link is a connection with a process that should be a worker.
type link struct {
	tree    *process.Tree
	in, out *os.File // Our ends of its descriptors 3 and 4.
	conn    *worker.Conn
}

// Dial starts c as a worker, with one pipe for calls on its descriptor 3, and one for answers on descriptor 4. in and
// out are our ends of these pipes. Variables tell the process the node's protocol version and features.
func Dial(ctx context.Context, group *process.Group, c process.Command) (tree *process.Tree, in, out *os.File, err error) {
	calls, in, err := os.Pipe()
	if err != nil {
		return nil, nil, nil, err
	}
	out, answers, err := os.Pipe()
	if err != nil {
		return nil, nil, nil, errors.Join(err, calls.Close(), in.Close())
	}
	c.Env = append(c.Env, worker.Env+"="+strconv.Itoa(worker.Version), nodeFeatures)
	c.Files = []*os.File{calls, answers}
	// Below a launcher such as npm, a worker opens the pipes through /proc, and it may run as another user. Only those
	// who may inspect the launcher reach that path. If this fails, such a worker says how to start it directly.
	for _, f := range c.Files {
		_ = f.Chmod(0o666)
	}
	// StartTree closes calls and answers in this process, even if it fails.
	if tree, err = group.StartTree(ctx, c); err != nil {
		return nil, nil, nil, errors.Join(err, in.Close(), out.Close())
	}
	return tree, in, out, nil
}

// awaitHello waits, until ctx is done, for the first frame of w, and checks and records the endpoints and features that
// it declares.
func (p *Pool) awaitHello(ctx context.Context, w *proc) error {
	f, err := w.firstFrame(ctx)
	if err != nil {
		return err
	}
	w.markTaken()
	return p.acceptHello(w, f)
}

// markTaken keeps the programs that jobs start from mistaking their worker for a launcher, and opening its pipes; see
// "Launchers" in package worker. It fails on systems whose pipes have no mode, where no path leads to them either.
func (l link) markTaken() {
	_ = l.in.Chmod(0o600 | os.ModeSticky)
	_ = l.out.Chmod(0o600)
}

// firstFrame reads the frame that should be a hello, until ctx is done.
func (l link) firstFrame(ctx context.Context) (*worker.Frame, error) {
	// A deadline in the past interrupts the read. If stop returns false, that already happened.
	stop := context.AfterFunc(ctx, func() { _ = l.out.SetReadDeadline(time.Unix(1, 0)) })
	f, err := l.conn.Read()
	if !stop() {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("it sent no hello: %w", err)
	}
	return f, nil
}

// isOutdatedHelper reports whether hello is from a worker.py or a worker.cjs that drops the options against repeats. Our
// helpers differ from other workers by how their features begin, and by sending defaults even if there are none.
func isOutdatedHelper(hello *worker.Frame) bool {
	ours := []worker.Feature{worker.FeatureClean, worker.FeatureConcurrent, worker.FeatureFlow, worker.FeatureBinary}
	isOurs := slices.Equal(hello.Features[:min(len(ours), len(hello.Features))], ours) && hello.Defaults != nil
	return isOurs && !slices.Contains(hello.Features, worker.FeatureRepeats)
}

// CheckHello checks a worker's first frame.
func CheckHello(f *worker.Frame) error {
	switch {
	case f.Kind != worker.KindHello:
		return &worker.BadFrame{Why: fmt.Sprintf("%q before hello", f.Kind)}
	case f.Version != worker.Version:
		return fmt.Errorf("it speaks version %d of the worker protocol, this node speaks %d: use a worker library of the same release", f.Version, worker.Version)
	case len(f.Endpoints) == 0:
		return errors.New("it declares no endpoints")
	case isOutdatedHelper(f):
		return errors.New("its helper is of a release before 0.8.0, and would drop options such as retries=0: " +
			"update the package tandem-actors, or replace worker.py or worker.cjs by the output of tandem worker helper; " +
			`a worker of your own adds "repeats" to its features`)
	}
	for i, d := range f.Endpoints {
		if err := identity.CheckName(d.Name); err != nil {
			return fmt.Errorf("it declares an endpoint with a bad name: %w", err)
		}
		if slices.ContainsFunc(f.Endpoints[:i], func(o worker.Declared) bool { return o.Name == d.Name }) {
			return fmt.Errorf("it declares the endpoint %q twice", d.Name)
		}
	}
	_, err := declaredPolicies(f)
	return cmp.Or(err, checkSchedules(f))
}

// acceptHello checks f, the first frame of w, against the pool's settings, and records the worker's endpoints and
// features. The first worker under these settings decides the pool's endpoints, schedules and run policies. Later
// workers must declare at least the same endpoints.
func (p *Pool) acceptHello(w *proc, f *worker.Frame) error {
	if err := CheckHello(f); err != nil {
		return err
	}
	w.endpoints, w.features = f.Endpoints, f.Features
	// The hello is that of an adapter, which passes JSON on as it is. The server behind it may refuse 10.0 for an integer.
	if w.cfg.Protocol == HTTP || w.cfg.Protocol == MCP {
		w.features = slices.DeleteFunc(w.features, func(f worker.Feature) bool { return f == worker.FeatureFloats })
	}
	w.conn.SetMaxBytes(w.maxBytes())
	// Such a worker promises never to tag the output of one owner's work with another owner's job. A job may then read
	// the output with its tag even while it shares the worker with other owners.
	if w.has(worker.FeatureOwners) {
		w.router.TrustTags()
	}
	if n := w.cfg.Concurrency; n > 1 && !w.has(worker.FeatureConcurrent) {
		return fmt.Errorf("it runs one job at a time, but the pool has concurrency: %d; update its library (tandem worker helper prints the current one), or leave that setting out", n)
	}
	// Calls to a pool with one worker for each key bypass the registrars' queue, which is what applies defaults. A declared
	// schedule would name no key.
	if w.cfg.PerKey && len(f.Defaults)+len(f.Schedules) > 0 {
		return errors.New("it declares defaults or schedules, which a pool with per_key cannot have; leave them out, and give the options with each run or schedule")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	w.cfg.noteCodeHash(f.CodeHash)
	if w.cfg.serves == nil {
		w.cfg.serves, w.cfg.schedules = f.Endpoints, f.Schedules
		w.cfg.runPolicies, _ = declaredPolicies(f) // CheckHello has accepted them.
	}
	for _, d := range w.cfg.serves {
		if !slices.Contains(f.Endpoints, d) {
			return fmt.Errorf("it does not declare %q, as the first worker did; restart the pool if the program has changed", d.Name)
		}
	}
	return nil
}

// startHint returns the likely mistake if w has failed before sending its first frame, the hello, or "". stderr is its
// last output.
func (w *proc) startHint(stderr string) string {
	const (
		ordinary = "if it is an ordinary program and no worker, set protocol: lines"
		launcher = "a launcher must pass descriptors 3 and 4 on to the worker; sudo, ssh, docker run and Python's subprocess close them by default"
	)
	isEOF, text := errors.Is(w.failure, io.EOF), strings.ToLower(stderr)
	// With Fork, one parent process loads the program, and workers are forked from it. They certainly speak the
	// protocol, because the parent said hello. isImporting is set if w is that parent, and is still loading.
	isForked := w.cfg.Fork && !w.isImporting
	switch {
	// Servers send no hello, and a worker with endpoints did send one.
	case w.cfg.Protocol != Worker || w.endpoints != nil:
		return ""
	case isForked && errors.Is(w.failure, errNotReady):
		return "if it loads slowly, raise start_timeout"
	case isForked:
		return ""
	case errors.Is(w.failure, errNotReady):
		return "it has not said hello; " + ordinary + "; if it loads slowly, raise start_timeout"
	case !isEOF || output.IsCrash(stderr):
		return ""
	case strings.Contains(text, "descriptor") || strings.Contains(text, "ebadf"):
		return "it ended without saying hello; " + launcher
	// Rung is the last step that was needed to stop the program, and the steps after Asked are signals. So the program
	// kept running after it closed the pipe.
	case w.exit.Rung > process.Asked:
		return "it closed descriptor 4 without saying hello; " + launcher + "; " + ordinary
	}
	return "it ended without saying hello; " + ordinary + "; a launcher must pass on descriptors 3 and 4"
}

// nodeFeatures is a part of the protocol of workers, which may refuse to start without it.
const nodeFeatures = "TANDEM_WORKER_FEATURES=background,requeue"
