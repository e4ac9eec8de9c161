package lookup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// ErrEnding is the result of a cancel that has succeeded, but whose work takes long to end.
var ErrEnding = errors.New("it is canceled, but has not ended yet")

// A Cancel says what to cancel, why, and with whose rights. Its target is the first of ID, Owner and Actor that is set.
type Cancel struct {
	ID    string // The id of a job, a context, a run, a batch or an actor, or its last digits.
	Owner string // All work of this owner.
	Actor identity.ActorID

	Tree   bool // With ID: also cancel its descendants.
	Chain  bool // With ID: cancel all steps of its chain, with their descendants.
	All    bool // With Actor: cancel all actors with its name.
	Kill   bool // Give the work no time to clean up.
	Reason string
	Wave   identity.UUID // With ID: the id of the cancel. If zero, it gets a new one.
	By     string        // The canceller's name, which the caller must put into the context.

	// With ID: if MaxSilence is set, OnSilence learns of a party that holds up the cancel for nearly that long.
	MaxSilence time.Duration
	OnSilence  func(error)

	// Rights apply to an ID. For the other targets, the caller must check them.
	Rights Rights
	// Local returns the job of this process that has the id, or nil. Its cancel needs no registrar. Local may be nil.
	Local func(id identity.UUID) *runs.LocalJob

	// Authorize sets these.
	me         string // The owner whose work an id means if several owners use it.
	findsAll   bool   // The last digits of an id also find work that the client may not cancel.
	checkToken func(name string) *web.Problem
}

// Authorize gives c the rights of the token that came with the HTTP request of ctx. It refuses a client that may not
// even cancel its own work, because the search would tell that client whether the id exists.
func (c *Cancel) Authorize(ctx context.Context) error {
	c.me = job.Owner(web.Caller(ctx))
	c.checkToken = func(name string) *web.Problem { return web.RequireOwner(ctx, name, keys.Cancel) }
	c.Rights = Rights{Viewer: viewer.Of(ctx)}
	if web.Require(ctx, keys.Cancel) != nil {
		c.Rights.Only = web.Owner(ctx)
		c.findsAll = web.Require(ctx, keys.Observe) == nil
	}
	return c.check(c.Rights.Only)
}

// check returns an error unless c may cancel work that was started under name.
func (c *Cancel) check(name string) error {
	if c.checkToken != nil {
		if refusal := c.checkToken(name); refusal != nil { // It names the scope that the token lacks.
			return refusal
		}
	}
	if !c.Rights.Allows(name) {
		return &NotOwnError{c.Rights.Only}
	}
	return nil
}

// Stop cancels what has the id of c, in the name that ctx carries, and waits for its end until ctx is done. Work that had
// ended before is no error. The result has only what the client may see, because callers quote it in texts.
func (c *Cancel) Stop(ctx context.Context, n *cluster.Node) (runs.Stopped, error) {
	stopped, err := runs.Client{Node: n, Kill: c.Kill, Me: c.me, Wave: c.Wave}.Stop(ctx, runs.Order{
		ID: c.ID, Reason: c.Reason, Tree: c.Tree, Chain: c.Chain, Local: c.Local,
		May: c.check, Owner: c.Rights.Only, SeesAll: c.findsAll,
		MaxSilence: c.MaxSilence, OnSilence: c.OnSilence,
	})
	if isNotOwn(err) && c.Rights.Sees != "" {
		err = ErrNotRunning // A refusal would reveal that the work exists.
	}
	isJob := grant.Of(ctx) != nil // The token of a job cannot have the scope cancel.
	lacksScope := c.checkToken != nil && c.Rights.Only != "" && !isJob
	isUnknownID := isNotFound(err) && journal.IsID(c.ID)
	if lacksScope && isUnknownID {
		// The search may have left out the work of other owners. The text is the same whether or not they have such work.
		err = fmt.Errorf("%w; canceling another owner's work needs a token with the scope cancel", err)
	}
	return viewer.Show(c.Rights.Viewer, stopped), err
}

// StopRunning cancels what has the id of c, and counts work that had ended before as not found. The root of a tree is an
// exception, because its descendants may still run.
func (c *Cancel) StopRunning(ctx context.Context, n *cluster.Node) (runs.Stopped, error) {
	stopped, err := c.Stop(ctx, n)
	isAlone := !c.Tree && !c.Chain
	if err == nil && stopped.HadEnded && isAlone {
		err = stopped.NotFound()
	}
	return stopped, err
}

// Do cancels any kind of target, in the name that ctx carries. goOn counts the descendants that outlast the cancel of an
// id. The error is [ErrEnding] if the work is canceled, but has not ended when ctx is done.
func (c *Cancel) Do(ctx context.Context, n *cluster.Node) (goOn int, err error) {
	switch {
	case c.ID != "":
		stopped, err := c.StopRunning(ctx, n)
		if err != nil {
			return 0, err
		}
		if stopped.IsEnding {
			return stopped.GoOn, ErrEnding
		}
		return stopped.GoOn, nil
	case c.Owner != "":
		stopped, err := runs.Client{Node: n, Kill: c.Kill}.StopOwner(ctx, c.Owner, c.Reason)
		if errors.Is(err, context.DeadlineExceeded) && len(stopped) > 0 || errors.As(err, new(*runs.OverdueError)) {
			return 0, ErrEnding
		}
		return 0, err
	case c.All:
		_, err := n.CancelAll(ctx, c.Actor.Name, c.cause())
		return 0, err
	}
	return 0, n.Portal(c.Actor).Cancel(ctx, c.cause())
}

// cause returns the reason and the kill of c in the form that package cluster takes. It may be nil.
func (c *Cancel) cause() (cause error) {
	if c.Reason != "" {
		cause = errors.New(c.Reason)
	}
	if c.Kill {
		return cluster.Kill(cause)
	}
	return cause
}
