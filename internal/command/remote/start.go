package remote

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	// MaxRunIDAge is how long a start is repeated with its id. Until then, a gateway may still queue the first request.
	MaxRunIDAge = api.MaxIDAge + LateStart
	// LateStart is how long after the end of its command a start may still arrive. A gateway goes on for 30 seconds.
	LateStart = 40 * time.Second
	// repeatPause is the time between two tries of an unconfirmed start.
	repeatPause = 500 * time.Millisecond
)

// announce records the id with which the run is sent, and calls OnQueue.
func (e *execution) announce(id identity.UUID) error {
	e.askedID = id
	if e.OnQueue == nil {
		return nil
	}
	return e.OnQueue(id)
}

// isShared reports whether the run is that of an earlier start with the same unique text.
func (e *execution) isShared() bool {
	return e.Unique != "" && e.run.Unique == e.Unique && e.run.ID != e.askedID
}

// needsOwnID reports whether a gateway must not choose the id of the run.
func (e *execution) needsOwnID() bool { return e.ChosenID != identity.UUID{} || e.Unique != "" }

// hasOptions reports whether the job has Options or a ChosenID.
func (e *execution) hasOptions() bool { return e.needsOwnID() || queue.PlanOf(&e.Options) != nil }

// queue queues the run of e. While it is unknown whether the request has arrived, it repeats that with the same id, and
// in the end returns a [runs.UnconfirmedError]. A gateway that refuses the id chooses its own.
func (c viaGateway) queue(ctx context.Context, e *execution) error {
	id := cmp.Or(e.ChosenID, e.RunID, identity.New())
	repeating, stop := context.WithTimeout(ctx, runs.RepeatFor) // The first try counts, too.
	defer stop()
	isFirst := true
	return runs.RepeatStart(repeating, repeatPause, func() (runs.TryResult, error) {
		if isFirst {
			isFirst = false
			return c.queueFirst(ctx, e, id)
		}
		err := c.queueAs(ctx, e, id)
		if err == nil || hasCode(err, job.CodeEndpointNotFound) {
			return runs.TryFinal, err
		}
		return runs.TryRefused, err
	})
}

// queueFirst sends the first request for the run id. If that is worth repeating, it tells the user.
func (c viaGateway) queueFirst(ctx context.Context, e *execution, id identity.UUID) (runs.TryResult, error) {
	begun := time.Now()
	err := c.queueAs(ctx, e, id)
	if !e.needsOwnID() && hasCode(err, api.CodeRunID) { // A clock is wrong, or the id is too old.
		return runs.TryFinal, c.queueUnnamed(ctx, e)
	}
	if !mayHaveQueued(err) {
		return runs.TryFinal, err
	}
	e.RunID = id
	unconfirmed := &runs.UnconfirmedError{ID: id, Err: err}
	if time.Since(begun) >= answerTimeout { // The gateway is frozen, or has itself repeated the start for so long.
		return runs.TryFinal, unconfirmed
	}
	e.note("the cluster has not confirmed the run; asking again\n")
	return runs.TryUnconfirmed, unconfirmed
}

// queueUnnamed lets the gateway choose the id. If that repeats a start, it first makes sure that there is no run.
func (c viaGateway) queueUnnamed(ctx context.Context, e *execution) (err error) {
	if e.RunID != (identity.UUID{}) {
		if err := sleep.For(ctx, LateStart); err != nil {
			return err
		}
		if e.run, err = c.Find(ctx, e.RunID.String()); !errors.As(err, new(*runs.UnknownError)) {
			return err
		}
		e.RunID = identity.UUID{}
	}
	return c.queueAs(ctx, e, identity.UUID{})
}

// queueAs sends one request for the run id.
func (c viaGateway) queueAs(ctx context.Context, e *execution, id identity.UUID) (err error) {
	if err := e.announce(id); err != nil {
		return err
	}
	// A run that the gateway has accepted must be known, so that it can be canceled.
	ctx, stop := lag.WithTimeout(context.WithoutCancel(ctx), answerTimeout)
	defer stop()
	if e.needsOwnID() {
		e.run, err = c.gw.QueueAs(ctx, e.Actor, id, e.spec)
		return err
	}
	isFresh := id != e.RunID
	e.run, err = c.gw.Queue(ctx, e.Actor, id, isFresh, e.spec)
	return err
}

// mayHaveQueued reports whether a run may exist although its request has failed with err.
func mayHaveQueued(err error) bool {
	if lost, ok := errors.AsType[*client.ConnectionError](err); ok {
		return lost.MayHaveArrived
	}
	p, ok := errors.AsType[*web.Problem](err)
	if !ok {
		return false
	}
	return p.Code == api.CodeKeyRunning || !p.IsRefusal() && p.Status >= 502
}

// JobsOf returns the indexes of the jobs that have the actor and the arguments of run. It returns none if the history
// lacks these.
func JobsOf(ctx context.Context, c Cluster, run journal.Run, jobs []Job) (found []int) {
	args, isKept := decodeArguments(c.arguments(ctx, run))
	if !isKept {
		return nil
	}
	for i, j := range jobs {
		w := (&execution{Job: j}).work()
		isSame := false
		compare := func(spec job.Spec) error {
			own, _ := decodeArguments(runs.RecordOf(run.ID, run.Actor, run.By, &spec, false).Args)
			isSame = spec.Endpoint == run.Endpoint && reflect.DeepEqual(own, args)
			return nil
		}
		err := w.Try(ctx, compare, func(error) bool { return !isSame })
		if err == nil && isSame && j.Actor == run.Actor.Name {
			found = append(found, i)
		}
	}
	return found
}

func decodeArguments(data []byte) (v any, ok bool) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	err := d.Decode(&v)
	return v, err == nil
}
