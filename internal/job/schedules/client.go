// Package schedules is the client for the schedules that the queue keeps. Package dispatch has their rules.
package schedules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A Client uses schedules through a node. It checks no rights. Its errors include those of [queue.Client.Ask], where
// the refusal [queue.Unknown] is about the schedule.
type Client struct {
	Node *cluster.Node
	By   string // The name of the caller.
	// Queue, unless it is nil, takes the place of Node for all but [Client.Put].
	Queue *queue.Client
}

// Key returns the key of a schedule. If owner is empty, it is the pool for a name like POOL/FUNCTION, and else the
// caller.
func (c Client) Key(name, owner string) queue.ScheduleKey {
	if pool, _, isDeclared := strings.Cut(name, "/"); isDeclared {
		owner = cmp.Or(owner, queue.AppOwner(pool))
	}
	return queue.ScheduleKey{Owner: job.Owner(cmp.Or(owner, c.By)), Name: name}
}

// A Query selects schedules.
type Query struct {
	Owner string // Empty for all owners.
	Only  queue.ScheduleFilter
	After string // The cursor that [Client.List] has returned with the previous page.
	Limit int    // Zero for no limit.
}

// List returns the schedules that q selects, by owner and name. next is the cursor for the following page, or empty if
// there is none.
func (c Client) List(ctx context.Context, q Query) (found []queue.ScheduleState, next string, _ error) {
	found = []queue.ScheduleState{}
	r := queue.ScheduleRequest{Action: queue.ListSchedules, Key: queue.ScheduleKey{Owner: job.Owner(q.Owner)}, Only: q.Only}
	owner, name, _ := strings.Cut(q.After, "/") // An owner has no slash.
	r.After = queue.ScheduleKey{Owner: owner, Name: name}
	for {
		r.Limit = max(0, q.Limit-len(found))
		a, err := c.ask(ctx, r)
		for _, s := range a.Schedules {
			r.After = s.ScheduleKey
			if !q.Only.Selects(&s) {
				continue
			}
			found = append(found, s)
			if len(found) == q.Limit && a.More {
				return found, s.Owner + "/" + s.Name, err
			}
		}
		if err != nil || !a.More {
			return found, "", err
		}
	}
}

// Change pauses, resumes, runs or removes a schedule. An empty owner is the pool for a name like POOL/FUNCTION, and
// else the caller.
func (c Client) Change(ctx context.Context, name, owner string, action queue.ScheduleAction) (queue.ScheduleState, error) {
	return c.askOne(ctx, queue.ScheduleRequest{Action: action, Key: c.Key(name, owner)})
}

// PauseAll pauses the schedules that were added under the name by, because all work of that name is being canceled.
func (c Client) PauseAll(ctx context.Context, by string) error {
	for { // Storing many pauses takes several commits.
		a, err := c.ask(ctx, queue.ScheduleRequest{Action: queue.PauseOwner, Key: queue.ScheduleKey{Owner: job.Owner(by)}, OnlyBy: by})
		if err != nil || !a.More {
			return err
		}
	}
}

// Put adds a schedule of the caller, or replaces the one with that name. A definition may leave open whether it means a
// program or a function, so Put tries the next reading if the actor lacks the endpoint. An invalid definition is
// refused with [queue.Invalid].
func (c Client) Put(ctx context.Context, name string, d *Definition) (state queue.ScheduleState, _ error) {
	if err := grant.CheckReach(ctx, d.Actor); err != nil {
		return state, err
	}
	w, err := d.work(name)
	if err != nil {
		return state, &queue.RefusedError{Refusal: queue.Invalid, Why: err.Error()}
	}
	put := func(spec job.Spec) error {
		// The origin identifies the caller's token, which the scheduled runs inherit.
		s, err := c.scheduleOf(name, d.Timing, d.Actor, spec, work.OriginOf(ctx))
		if err != nil {
			return err
		}
		if !lease.IsEntity(d.Actor) {
			state, err = c.put(ctx, s, spec.AwaitsEndpoint())
			return err
		}
		return runs.AddForEntity(ctx, c.Node, d.Actor, &spec, func(isChecked bool) (err error) {
			s.Template.Checked = isChecked
			state, err = c.askOne(ctx, queue.ScheduleRequest{Action: queue.PutSchedule, Put: s})
			return err
		})
	}
	err = w.Try(ctx, put, func(err error) bool { return errors.Is(err, cluster.ErrNoEndpoint) })
	if job.Ended(w.Spec, err, false).Code == job.CodeArgument { // It is about the definition, because no endpoint was called.
		err = &queue.RefusedError{Refusal: queue.Invalid, Why: err.Error()}
	}
	return state, err
}

// put stores s. If the dispatcher does not know the actor or cannot validate the endpoint, put probes the live actors
// of that name. If one has the endpoint, or may get it by a deploy, put sends s again, marked as checked.
func (c Client) put(ctx context.Context, s *queue.Schedule, awaitsEndpoint bool) (queue.ScheduleState, error) {
	r := queue.ScheduleRequest{Action: queue.PutSchedule, Put: s}
	state, err := c.askOne(ctx, r)
	if !queue.IsRefused(err, queue.AskNode) && !queue.IsRefused(err, queue.Unknown) {
		return state, err
	}
	name, endpoint := s.Template.Record.Run.Actor.Name, s.Template.Waiting.Endpoint
	actors, err := c.Node.QueryAll(ctx, name)
	for _, p := range actors {
		endpoints, ok := runs.Probe(ctx, p)
		if !ok {
			continue
		}
		if err = endpoints.Check(name, endpoint); err == nil {
			s.Template.Checked, s.Template.GoActor = true, p.ID().UUID
			break
		}
		s.Template.Checked = s.Template.Checked || awaitsEndpoint && queue.MayAwait(name, endpoint, endpoints)
	}
	if s.Template.Checked {
		return c.askOne(ctx, r)
	}
	return state, cmp.Or(err, fmt.Errorf("%w: no actor %q answers", cluster.ErrUnreachable, name))
}

// Declared returns the schedules that the node's pools declare in code, for the dispatcher. A loaded pool is listed
// even without schedules, which tells the dispatcher to remove earlier ones. A pool that is still loading is left out.
func (c Client) Declared(pools []queue.Pool) *queue.Declared {
	d := &queue.Declared{Node: c.Node.ID().Node, Pools: make(map[string][]queue.Schedule)}
	for _, p := range pools {
		// A pool knows its endpoints only once it is loaded.
		if p.Endpoints == nil {
			continue
		}
		d.Pools[p.Name] = nil
		// Declared schedules belong to the pool's app. c is a copy.
		c.By = cmp.Or(p.Owner, queue.AppOwner(p.Name))
		for endpoint, given := range p.Schedules {
			spec := job.Spec{Endpoint: endpoint, Arg: []byte(value.Null), Options: runopt.Options{Unique: given.Unique, ExpiresIn: given.ExpiresIn}}
			// No client's token is behind such a schedule, so its origin is empty. An error is not expected, because
			// the request is small and the endpoint public.
			if s, err := c.scheduleOf(p.Name+"/"+endpoint, given.Timing, p.Name, spec, ""); err == nil {
				d.Pools[p.Name] = append(d.Pools[p.Name], *s)
			}
		}
	}
	return d
}

// scheduleOf builds the schedule whose runs do spec, and refuses endpoints that only nodes may call. No client is
// connected to these runs, so they get no input and are never canceled for lack of a reader. They share a group, which
// keeps them from overlapping and, by default, has a run killed if its node loses the registrars for too long. origin
// identifies the token of the client that adds the schedule, or is empty.
func (c Client) scheduleOf(name string, timing queue.Timing, actor string, spec job.Spec, origin string) (*queue.Schedule, error) {
	if err := job.CheckPublic(actor, spec.Wanted()); err != nil {
		return nil, err
	}
	spec = forTicks(name, spec)
	// A fresh context keeps the runs out of the caller's trace. It needs no deadline, because the request of a schedule
	// is too small for an upload.
	ctx := work.WithOrigin(context.Background(), origin)
	add, err := runs.Starter{Node: c.Node}.PrepareAdd(ctx, &runs.Addition{By: c.By, Actor: actor, Spec: spec})
	if err != nil {
		return nil, err
	}
	return &queue.Schedule{ScheduleKey: c.Key(name, c.By), Timing: timing, Template: *add}, nil
}

// forTicks returns spec for the runs of the schedule with that name.
func forTicks(name string, spec job.Spec) job.Spec {
	spec.Unattended, spec.NoInput = runs.Forever, true
	spec.Group = "schedule " + name
	spec.Format = cmp.Or(spec.Format, tagged.FormatPlain)
	return spec
}

// askOne sends a request about one schedule, and returns the state of that schedule.
func (c Client) askOne(ctx context.Context, r queue.ScheduleRequest) (state queue.ScheduleState, _ error) {
	a, err := c.ask(ctx, r)
	if len(a.Schedules) > 0 {
		state = a.Schedules[0]
	}
	return state, err
}

// ask sends r to the dispatcher, with a new id and in the name of the caller. Times are decoded in the local zone, so
// it converts them to UTC.
func (c Client) ask(ctx context.Context, r queue.ScheduleRequest) (queue.Answer, error) {
	r.ID, r.By = identity.New(), c.By
	r.Reach = grant.ReachOf(ctx)
	if granted := grant.Of(ctx); granted != nil {
		r.Job = granted.Lineage
	}
	if c.Queue == nil {
		c.Queue = queue.ClientOf(c.Node.Internal(door.Key{}).Journal())
	}
	a, err := c.Queue.Ask(ctx, &r)
	for i := range a.Schedules {
		s := &a.Schedules[i]
		s.Next, s.LastAt = s.Next.UTC(), s.LastAt.UTC()
	}
	return a, err
}
