package batches

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Client acts on batches through a node. It checks no rights.
type Client struct {
	Finder
	node *cluster.Node
}

// ClientOf returns the client of n.
func ClientOf(n *cluster.Node) Client {
	client := runs.Client{Node: n}
	return Client{Finder{List: client.List, Owns: client.Owns, checkReach: client.CheckReach, Queue: queue.ClientOf(n.Internal(door.Key{}).Journal())}, n}
}

// A Change pauses or resumes a batch, or sets its limit. A nil field changes nothing.
type Change struct {
	Paused *bool
	AtOnce *int // Zero removes the limit.
}

// Change pauses, resumes or limits the queued runs of s, and returns the new state of the batch. Started runs continue.
//
// The queue keeps these settings per batch and owner, so Change refuses a narrower selection, such as one label or the
// name alice/bob. If the queue has no run of the batch, a pause or a limit fails with [ErrNotQueued]. Lifting either
// succeeds, because there is nothing to lift.
func (c Client) Change(ctx context.Context, s Selection, change Change) (Batch, error) {
	if !s.IsBatch() {
		return Batch{}, errorf(ErrInvalid, "only a whole batch can be paused or limited, and the %s is not known to stand for one", s.Name())
	}
	if owner := job.Owner(s.OnlyBy); owner != s.OnlyBy {
		return Batch{}, errorf(ErrInvalid, "a pause or a limit holds for all runs that %s has in the batch, not only for those of %s", owner, s.OnlyBy)
	}
	set, err := c.Queue.ChangeBatch(ctx, queue.BatchChange{ID: s.ID, Owner: s.OnlyBy, Limit: change.AtOnce, Paused: change.Paused})
	pauses := change.Paused != nil && *change.Paused
	limits := change.AtOnce != nil && *change.AtOnce > 0
	switch {
	case errors.Is(err, cluster.ErrNotFound) && (pauses || limits):
		return Batch{}, errorf(ErrNotQueued, "%s cannot be paused or limited: its runs have ended, or were not queued", s.Name())
	case err != nil && !errors.Is(err, cluster.ErrNotFound):
		return Batch{}, err
	}
	isSet := err == nil
	b, err := c.Describe(ctx, s)
	// Describe asks the queue again, and may get no answer, so the values that the change returned are used. A finished
	// batch has no pause or limit.
	if err == nil && isSet && !b.Over {
		b.Paused, b.AtOnce = set.Paused, set.Limit
	}
	return b, err
}

// A Release selects runs that are on hold. It has either All, or some of the other fields.
type Release struct {
	All        bool
	Run, Batch string // Ids, or their last digits.
	Actor, By  string
}

// Release lets the selected runs start, and returns their number. It applies to queued runs that are on hold because
// they were restored from a backup. r must have either All or a filter, so an empty request cannot release everything.
func (c Client) Release(ctx context.Context, r Release) (int, error) {
	if r.All == (r.Run+r.Batch+r.Actor+r.By != "") {
		return 0, errorf(ErrInvalid, "select either all runs, or some by their run, batch, actor or owner")
	}
	s := queue.Selection{Owner: r.By, Actor: r.Actor}
	if r.Run != "" {
		run, err := runs.Client{Node: c.node}.Find(ctx, r.Run)
		if err != nil {
			return 0, err
		}
		s.Run = run.ID
	}
	if r.Batch != "" {
		batch, err := c.Find(ctx, Ref{Text: r.Batch, Kind: KindID})
		if err != nil {
			return 0, err
		}
		s.Batch = batch.ID
	}
	return c.Queue.Release(ctx, s)
}

// maxAtOnce is how many runs are being canceled or queued at a time.
const maxAtOnce = 32

// Cancel cancels the runs of s on behalf of the caller in ctx, waits for them to end, and returns their number.
//
// A whole batch is canceled with one request, and a label run by run. If a command was still submitting runs to the
// batch, Cancel stops that command and cancels the batch again, to catch the runs that were added in between. With
// kill, the runs get no time to clean up.
func (c Client) Cancel(ctx context.Context, s Selection, reason string, kill bool) (int, error) {
	client := runs.Client{Node: c.node, Kill: kill}
	ctx, end := client.BeginCancel(ctx, reason, telemetry.ScopeBatch)
	defer end()
	if !s.IsBatch() {
		return cancelEach(ctx, client, s, reason)
	}
	canceled, err := client.CancelBatch(ctx, s.ID, s.OnlyBy, reason)
	if c.stopAdding(ctx, s, reason) {
		more, err := client.CancelBatch(ctx, s.ID, s.OnlyBy, reason)
		return canceled + more, err
	}
	return canceled, err
}

// locateTimeout keeps a silent node from delaying the cancel of a batch.
const locateTimeout = 1500 * time.Millisecond

// stopAdding cancels the command that still adds runs to s, and reports whether there was one. Its request has the id
// of the batch. Clients choose that id, so other work that has it is left alone.
func (c Client) stopAdding(ctx context.Context, s Selection, reason string) bool {
	limited, stop := context.WithTimeout(ctx, locateTimeout)
	defer stop()
	// Locate finds the work with that id. It fails in the usual case that there is none.
	targets, _ := c.node.Internal(door.Key{}).Locate(limited, s.ID.String())
	// The command appears as a request. If s is limited to one owner (OnlyBy), it must be that owner's.
	isOther := func(t journal.Target) bool {
		return !t.IsRequest() || s.OnlyBy != "" && !journal.IsOwnedBy(t.Opener.Name, s.OnlyBy)
	}
	if len(targets) == 0 || slices.ContainsFunc(targets, isOther) {
		return false
	}
	var cause error
	if reason != "" {
		cause = errors.New(reason)
	}
	// The error is ignored, because the caller cancels the batch again and reports that outcome.
	_, _ = c.node.StopID(ctx, s.ID.String(), cause)
	return true
}

// cancelEach cancels the unfinished runs of s individually, and counts those that had not ended by themselves. It
// continues after a failure, and returns the first error.
func cancelEach(ctx context.Context, client runs.Client, s Selection, reason string) (int, error) {
	q := s.Query()
	q.Active, q.Limit = true, math.MaxInt32
	list, failure := runs.ListAll(ctx, client.List, q)
	// A query cannot express "outside any batch", so it may return runs that are not in s.
	open := slices.DeleteFunc(list.Runs, func(r journal.Run) bool { return !s.Has(&r) })
	var canceled atomic.Int64
	// Queued runs come first. Otherwise they would take the workers that the others free.
	for _, isQueued := range []bool{true, false} {
		var g errgroup.Group
		g.SetLimit(maxAtOnce)
		for _, run := range open {
			if (run.State == journal.RunQueued) != isQueued || ctx.Err() != nil {
				continue
			}
			g.Go(func() error {
				stopped, err := client.Stop(ctx, runs.Order{ID: run.ID.String(), Reason: reason})
				if err == nil && !stopped.HadEnded {
					canceled.Add(1)
				}
				if stopped.Overdue != nil {
					return stopped.Overdue
				}
				return err
			})
		}
		failure = cmp.Or(failure, g.Wait())
	}
	return int(canceled.Load()), cmp.Or(context.Cause(ctx), failure)
}
