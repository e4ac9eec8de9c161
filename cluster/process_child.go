package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/process"
)

// RunChild runs the actor of this process, if the process was started for one. Call it first in
// the main function of a program whose nurseries start actors in processes of their own, see
// [Place].
//
// Such a process is the same program, started again. There, RunChild joins the cluster as a node
// of its own, runs the actor, whose kind must be one of cfg.Kinds, and exits when the actor has
// ended. In every other process RunChild returns at once.
//
// The owner's node decides how the process joins the cluster, and all times; these fields of cfg
// are ignored. The node serves only its owner, and ends with it. Before the process exits, it
// exports what its telemetry providers hold, those of cfg or the global ones. SIGINT and SIGTERM
// end the actor, and its owner is told. A second signal ends all waiting, and a third exits at
// once.
//
// See [Place.Process] for what such actors mean for other child processes of the program.
func RunChild(cfg Config) {
	if process.IsReexec() {
		process.Quit(childMain(cfg))
	}
}

// childMain is the main function of the process of an actor. It returns its exit status.
func childMain(cfg Config) int {
	task, answer, err := process.Task()
	b, bad := decode[assignment](task, "assignment", "process", nil)
	if err != nil || bad != nil {
		return statusMisuse // It was not started by a nursery.
	}
	p, err := b.start(cfg)
	// Only three signals have a meaning; further ones are dropped.
	signals := make(chan os.Signal, 3)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM) // Until here, these signals end the process at once.
	if unheard := b.report(answer, p, err); err != nil || unheard != nil {
		return statusFailed // Its owner reports why, or is gone.
	}
	status := p.run(signals)
	p.node.flush()
	return status
}

// flushTime is how long a process waits at its end for a collector to take its telemetry.
const flushTime = time.Second

// flush makes the telemetry SDK, if there is one, export its buffered data, since the process ends before the next
// regular export.
func (n *Node) flush() {
	ctx, cancel := context.WithTimeout(n.engine.Hard, min(flushTime, n.cfg.CancelGrace))
	defer cancel()
	for _, provider := range []any{n.cfg.TracerProvider, n.cfg.MeterProvider} {
		if f, ok := provider.(interface {
			ForceFlush(ctx context.Context) error
		}); ok {
			_ = f.ForceFlush(ctx) // The SDK reports its own losses.
		}
	}
}

// These are the exit statuses of an actor's process that no signal has ended.
const (
	statusFailed = 1
	statusMisuse = 2
)

// A childProcess is the process of an actor, seen from within.
type childProcess struct {
	node  *Node
	host  *engine.Actor // The host that the owner asks to start the actor.
	taken atomic.Bool   // Set once the owner has asked, or is too late.
	over  chan struct{} // Closed when the actor has ended.
}

// start starts the node of the process.
func (b assignment) start(cfg Config) (*childProcess, error) {
	kinds := cfg.Kinds
	cfg.Kinds = nil
	cfg.Join = b.Join
	cfg.Peer = nil
	cfg.Bus = nil
	cfg.Control = nil
	cfg.Ring = ""
	cfg.StateDir = ""
	cfg.isolated = true
	cfg.Direct = b.Direct
	cfg.Token, cfg.env = "", environment{}
	cfg.Keys = b.Keys
	cfg.Credentials = b.Credentials
	cfg.Realm = b.Realm
	cfg.Name = b.Name
	cfg.Owner = b.RunOwner
	cfg.CancelGrace = b.CancelGrace
	cfg.OpenTimeout = b.OpenTimeout
	cfg.Heartbeat = b.Heartbeat
	cfg.LinkTimeout = b.LinkTimeout
	cfg.ResumeGrace = b.ResumeGrace
	if cfg.Logger == nil {
		_, stderr := process.Output()
		cfg.Logger = slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: b.Level}))
	}
	i := slices.IndexFunc(kinds, func(k Kind) bool { return k.Name == b.Kind })
	if i < 0 {
		return nil, fmt.Errorf("%w: the Config that the program gives to cluster.RunChild has no kind %q", ErrMisuse, b.Kind)
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.OpenTimeout)
	defer cancel()
	n, err := Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	p := &childProcess{node: n, host: n.engine.NewActor(b.Name, ""), over: make(chan struct{})}
	err = n.engine.Enter(p.host, plain([]Endpoint{ordering.Serve(func(ctx context.Context, c *Child[arrival, None, time.Duration], o order) (none None, err error) {
		if c.Peer().Node.UUID != b.Owner.UUID || p.taken.Swap(true) {
			return none, fmt.Errorf("%w: this process is for one actor of %v", ErrMisuse, b.Owner)
		}
		defer close(p.over)
		return none, runOrdered(ctx, n, c, o, kinds[i])
	})}), nil)
	if err != nil {
		return nil, shutdown.Join(err, n.Close())
	}
	return p, nil
}

// report sends the owner the ID of the process's host, or the error wrong if the start failed.
func (b assignment) report(send func([]byte) error, p *childProcess, wrong error) error {
	c := readiness{Host: identity.ActorID{Name: b.Name, Node: identity.NodeID{Name: b.Name}}}
	if wrong != nil {
		c.Wrong = fault.Marshal(wrong, c.Host)
	} else {
		c.Host = p.host.ID
	}
	text, err := encode(readsGo, c, "readiness", b.Kind)
	if err != nil {
		return err
	}
	return send(text)
}

// run waits for the end of the actor or a signal, and closes the node. It returns the exit
// status of the process.
func (p *childProcess) run(signals <-chan os.Signal) (status int) {
	n := p.node
	unused := time.AfterFunc(n.cfg.OpenTimeout, func() {
		if !p.taken.Swap(true) { // The owner never asked for the actor.
			close(p.over)
		}
	})
	defer unused.Stop()
	select {
	case <-p.over:
		n.engine.Dismiss(p.host) // The host's task may still have to send its result.
	case sig := <-signals:
		status = exitStatus(sig)
		n.engine.CancelActor(p.host, driver.NewCancel(n.engine.ID, fmt.Errorf("got signal %v", sig)))
	}
	closed := make(chan struct{})
	var closing sync.WaitGroup
	closing.Go(func() {
		defer close(closed)
		p.host.AwaitIdle()
		if err := n.Close(); err != nil {
			// Log: The process of an actor could not finish its tasks. The error says why.
			n.log.Error("process ends with work undone", slog.String("error", err.Error()))
			status = max(status, statusFailed)
		}
	})
	for more := 1; ; more++ {
		select {
		case <-closed:
			closing.Wait()
			return status
		case sig := <-signals:
			if more > 1 {
				return exitStatus(sig)
			}
			n.Abort()
		}
	}
}

// exitStatus returns the status that a shell reports for the end by a signal.
func exitStatus(sig os.Signal) int {
	if s, ok := sig.(syscall.Signal); ok {
		return 128 + int(s)
	}
	return statusFailed
}
