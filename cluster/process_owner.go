package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
)

// An assignment is the configuration that an actor's process receives when it starts.
type assignment struct {
	Join, Keys, Credentials string
	Realm, Name, Kind       string
	Owner                   identity.NodeID // The only node that may order the actor.
	RunOwner                string          // Config.Owner.
	CancelGrace             time.Duration
	OpenTimeout             time.Duration
	Heartbeat               time.Duration
	LinkTimeout             time.Duration
	ResumeGrace             time.Duration
	Direct                  string
	Level                   slog.Level // The lowest level that the owner logs.
}

// A readiness is the process's reply to its assignment: the host that starts the actor, or an error.
type readiness struct {
	Host  identity.ActorID
	Wrong []byte // A boxed error.
}

// group returns the group of the node's child processes.
func (n *Node) group() (*process.Group, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.engine.IsClosed() {
		return nil, ErrClosed
	}
	if n.processes == nil {
		n.processes = process.NewGroup()
	}
	return n.processes, nil
}

// endProcesses ends the processes that are left, all at the same time.
func (n *Node) endProcesses() error {
	n.mu.Lock()
	g := n.processes
	n.mu.Unlock()
	if g == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(n.engine.Hard, n.cfg.CancelGrace)
	defer cancel()
	return g.Close(ctx)
}

// inProcess runs an actor in a process of its own until ctx is done, or it ends
// otherwise.
func (nu *Nursery) inProcess(ctx context.Context, name string, kind Kind, place Place, up func(identity.ActorID)) error {
	n := nu.node
	p, err := n.startProcess(ctx, name, kind, place)
	if err != nil {
		return err
	}
	var id identity.ActorID
	// This context outlives ctx until the process is asked to end, below.
	talk, endTalk := context.WithCancelCause(context.WithoutCancel(ctx))
	defer endTalk(nil)
	over := make(chan struct{})
	var talking sync.WaitGroup
	talking.Go(func() {
		defer close(over)
		_, err = nu.on(talk, n.Portal(p.host), name, kind, n.exitGrace()+killTimeout, func(a identity.ActorID) { id = a; up(a) })
	})
	select {
	case <-ctx.Done():
	case <-over: // The process ends by itself.
	case <-p.Exited():
	}
	exit := p.Stop(n.engine.Hard, func(asking context.Context) {
		if ctx.Err() != nil {
			endTalk(context.Cause(ctx))
		}
		select {
		case <-over:
		case <-asking.Done():
			return
		}
		if _, slow := errors.AsType[*TooSlow](err); slow {
			return
		}
		_ = sleep.For(asking, n.exitGrace()) // asking is done as soon as the process exits.
	})
	why := "its process has ended: " + exit.String()
	clean := exit.Code == 0 && exit.Signal == 0
	if l := n.engine.Links.LinkTo(p.host.Node.UUID); l != nil {
		if leftInOrder(exit) {
			n.awaitContexts(l)
		}
		n.engine.Links.Lose(l, why) // Contexts of other actors here with that node end at once, too.
	}
	endTalk(&LinkLost{Peer: p.host.Node, Why: why})
	talking.Wait()
	n.engine.Observer.Journal.AddExit(journal.Event{Actor: n.engine.ID, Peer: id}, exit)
	if !clean { // Its names may still be registered (scenario G-27).
		n.engine.Registry.Suspect(p.host.Node.UUID, why)
	}
	if exit.Rung > process.Asked {
		// Log: The process of an actor had to be ended by a signal.
		n.log.Warn("process did not end when it was asked", slog.String("actor", name), slog.Int("pid", p.PID()), slog.String("rung", exit.Rung.String()), slog.Int("survivors", exit.Survivors))
	}
	_, lost := errors.AsType[*LinkLost](err)
	_, slow := errors.AsType[*TooSlow](err)
	hasOwnError := err != nil && !lost && !slow
	switch {
	case ctx.Err() != nil && !hasOwnError: // The owner asked the process to end, and it has.
		return context.Cause(ctx)
	case lost || err == nil && !clean:
		return p.exited(id, exit)
	}
	return err
}

// leftInOrder reports whether an actor's process shut down gracefully, because it was done or obeyed a signal.
// Only such a process has sent its final messages.
func leftInOrder(exit process.Exit) bool {
	return exit.Signal == 0 && slices.Contains([]int{0, exitStatus(os.Interrupt), exitStatus(syscall.SIGTERM)}, exit.Code)
}

// awaitContexts waits until all contexts with a node that shut down gracefully have ended here, too. Its last
// messages may still be in flight when its process is gone, and without this wait, callers would get a [LinkLost]
// beside the cancel. If there are no such messages, the link's heartbeat ends the contexts.
func (n *Node) awaitContexts(l *engine.Link) {
	ctx, cancel := context.WithTimeout(n.engine.Hard, n.cfg.LinkTimeout)
	defer cancel()
	for _, s := range l.Contexts() {
		if !s.AwaitEnd(ctx) {
			return
		}
	}
}

// killTimeout is how long package process may take to end a process that does not end when asked.
const killTimeout = 4 * time.Second

// exitGrace is how long a process whose actor has ended may take to end, too.
func (n *Node) exitGrace() time.Duration { return 2 * n.cfg.CancelGrace }

// An actorProcess is a process whose node is up.
type actorProcess struct {
	*process.Reexec
	host identity.ActorID
}

// exited returns how the process ended, as an error.
func (p actorProcess) exited(id identity.ActorID, exit process.Exit) error {
	return &Exited{Actor: id, PID: p.PID(), Status: exit.String(), Output: p.Last()}
}

// startProcess starts a process for an actor and waits until its node is up. If the node does not come up, the
// error says why (scenarios G-23 to G-25).
func (n *Node) startProcess(ctx context.Context, name string, kind Kind, place Place) (p actorProcess, err error) {
	if n.fabric.Join == "" || place.isElsewhere() {
		return p, fmt.Errorf("%w: a process of its own needs a node that has joined a cluster over NATS, and excludes other places", ErrMisuse)
	}
	g, err := n.group()
	if err != nil {
		return p, err
	}
	task, err := encode(readsGo, n.assignment(name, kind), "assignment", kind.Name)
	if err != nil {
		return p, err
	}
	// The function given to Stop has a bound of its own.
	c := process.Command{Env: place.Env, Stdout: place.Output, Stderr: place.Output, Ladder: process.Ladder{Ask: time.Hour}}
	if place.Output == nil {
		c.Stdout, c.Stderr = process.Output()
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.OpenTimeout)
	defer cancel()
	var answer []byte
	if p.Reexec, answer, err = g.StartReexec(ctx, c, task); err != nil {
		return p, err
	}
	first, err := decode[readiness](answer, "readiness", kind.Name, nil)
	if err == nil && first.Wrong == nil {
		p.host = first.Host
		return p, nil
	}
	exit := p.Stop(n.engine.Hard, nil)
	if err != nil {
		return p, p.exited(identity.ActorID{Name: name}, exit)
	}
	boxed, bad := n.engine.Unmarshal(first.Wrong, first.Host)
	return p, shutdown.Join(boxed, bad)
}

func (n *Node) assignment(name string, kind Kind) assignment {
	level := slog.LevelError + 4 // Above every level, so nothing is logged.
	for l := slog.LevelError; l >= slog.LevelDebug && n.log.Enabled(context.Background(), l); l -= 4 {
		level = l
	}
	return assignment{
		Join: n.fabric.Join, Keys: n.fabric.Keys, Credentials: n.fabric.Credentials, Realm: n.cfg.Realm, Name: name, Kind: kind.Name, Owner: n.engine.ID.Node, Level: level,
		RunOwner:    n.cfg.Owner,
		CancelGrace: n.cfg.CancelGrace, OpenTimeout: n.cfg.OpenTimeout, Direct: n.cfg.directOfChild(),
		Heartbeat: n.cfg.Heartbeat, LinkTimeout: n.cfg.LinkTimeout, ResumeGrace: n.cfg.ResumeGrace,
	}
}
