package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// WithLimit returns the same endpoint, of which one actor does at most so many runs at once. The others wait in the
// queue, which costs them no retry and none of their timeout. Zero sets no limit, except that the functions of a
// [Mailbox] take one run at a time. Calls are never limited, nor is the work of an entity. [ShareLimit] gives several
// endpoints one limit.
//
// A run counts until its handler has returned, also while that waits for another run, and after it was abandoned. So a
// handler should not wait for runs of its own endpoint or mailbox. If such waits hold the whole limit or the mailbox, and
// no other actor has the name, the newest fails with [ErrMisuse] after about a second. Its run stays queued. A deadlock
// through several actors or limits, or through a client, lasts until a timeout. A draining node begins no run, even if
// one of its handlers waits for it.
func (e Endpoint) WithLimit(runs int) Endpoint {
	return e.withPolicy(func(p *goworker.Policy) error {
		p.Limit = runs
		if runs < 0 {
			return fmt.Errorf("%w: WithLimit: want a positive number, or 0 for no limit, not %d", ErrMisuse, runs)
		}
		return nil
	})
}

// WithPrefetch returns the same endpoint, for which a node may take up to 32 short runs of each owner from the queue
// before its limit lets them begin. They then need not wait for the store one by one. If the machine never returns,
// they are lost like the runs that had begun. So prefetch is off by default.
// It has no effect without [Endpoint.WithLimit], [ShareLimit] or a [Mailbox].
func (e Endpoint) WithPrefetch(on bool) Endpoint {
	return e.withPolicy(func(p *goworker.Policy) error {
		p.Prefetch = &on
		return nil
	})
}

// AtMostOnce returns the same endpoint, whose runs do not start again after the stop or the crash of their node. It is
// short for [Endpoint.WithDefaults] with only [RunOptions.AtMostOnce].
//
// The endpoint of an entity cannot have it, and the entity fails to start with [ErrMisuse]. Set it for each run there.
func (e Endpoint) AtMostOnce() Endpoint {
	return e.WithDefaults(RunOptions{AtMostOnce: true})
}

// AtLeastOnce returns the same endpoint, whose runs are retried after an error, too, and about a minute after their
// machine has fallen silent. It is short for [Endpoint.WithDefaults] with only [RunOptions.AtLeastOnce]. Other defaults
// override its values, in any order. Calls are never repeated.
//
// The endpoint of an entity cannot have it, and the entity fails to start with [ErrMisuse]. Set it for each run there.
func (e Endpoint) AtLeastOnce() Endpoint {
	return e.WithDefaults(RunOptions{AtLeastOnce: true})
}

// WithRetries returns the same endpoint, whose failed runs are repeated so many times. It is short for
// [Endpoint.WithDefaults] with only Retries. Zero means [Endpoint.AtMostOnce]. Calls are never repeated.
//
// With package worker, the handler learns its attempt (JobOf), reports progress (Report), forbids a retry (NoRetry),
// asks for a later one (Retry), or runs again later without one (Snooze).
func (e Endpoint) WithRetries(retries int) Endpoint {
	return e.WithDefaults(RunOptions{Retries: retries}).withPolicy(func(p *goworker.Policy) error {
		// In RunOptions, zero is unset. Here it overrides the preset, but still keeps an earlier number otherwise.
		if retries == 0 && (p.Defaults.AtLeastOnce || p.Defaults.Retries == 0) {
			p.Defaults.Retries = -1
		}
		return nil
	})
}

// WithDefaults returns the same endpoint with options for the runs that do not set them. o may have AtMostOnce,
// AtLeastOnce, Retries, RetryOn, DeployWait, RetryDelay, RequeueOnDrain, Timeout and LostAfter, and its zero fields keep
// earlier defaults. With another option or a bad value, spawning the actor fails with [ErrMisuse].
//
// Go cannot kill a goroutine. So the next attempt waits until the handler has returned, unless its node is cut off or
// frozen for longer than the lease.
func (e Endpoint) WithDefaults(o RunOptions) Endpoint {
	return e.withPolicy(func(p *goworker.Policy) error {
		plain, err := o.plain()
		p.Defaults = plain.Over(&p.Defaults)
		if _, wrong := p.Defaults.Parse(); err == nil && wrong != nil { // An earlier default may contradict o.
			err = fmt.Errorf("%w: %w", ErrMisuse, wrong)
		}
		return cmp.Or(o.checkOnly("WithDefaults", "AtMostOnce", "AtLeastOnce", "Retries", "RetryOn", "RetryDelay", "RequeueOnDrain", "DeployWait",
			"Timeout", "LostAfter"), err)
	})
}

// WithSchedule returns the same endpoint, for which the cluster queues a run with the zero argument at each tick of s.
// All actors of one name share the schedule. It is named ACTOR/ENDPOINT, and belongs to [Config.Owner].
//
// The schedule goes on while no such actor is up. It changes when all of them declare another, and is removed about two
// minutes after none declares it. Spawning the actor fails with [ErrMisuse] if s is invalid, if the endpoint has two
// schedules, or if the actor is an entity. If no server answers, the node logs that, and keeps trying.
//
// A typo that a stored schedule may have, as in "0 9, 17 * * *", does not keep the actor from starting. The node logs
// it, if need be to the default logger. The servers refuse the schedule unless they already have it with that expression.
func (e Endpoint) WithSchedule(s Schedule) Endpoint {
	return e.withPolicy(func(p *goworker.Policy) error {
		if p.Schedule != nil {
			return fmt.Errorf("%w: it declares two schedules: add the second with Func.Schedule", ErrMisuse)
		}
		o, wrong := s.Options.plain()
		p.Schedule = &goworker.Schedule{Cron: s.Cron, Timezone: s.Timezone, Overlap: s.Overlap, Unique: o.Unique, ExpiresIn: o.ExpiresIn}
		o.Unique, o.ExpiresIn = "", 0
		p.Schedule.Options = o
		zone := s.Timezone
		if _, err := time.LoadLocation("Europe/London"); err != nil { // This machine knows no zones, so only servers can tell.
			zone = ""
		}
		if err := cron.CheckLenient(s.Cron, zone, s.Overlap); err != nil {
			return fmt.Errorf("%w: WithSchedule: %w", ErrMisuse, err)
		}
		return cmp.Or(s.Options.checkForSchedule(), wrong)
	})
}

// withPolicy returns e with a changed copy of its policy, which keeps the error of change for Spawn.
func (e Endpoint) withPolicy(change func(*goworker.Policy) error) Endpoint {
	var p goworker.Policy
	if e.plain.Runs != nil {
		p = *e.plain.Runs
	}
	err := change(&p)
	p.Err = cmp.Or(p.Err, err)
	e.plain.Runs = &p
	return e
}

// slotStream is the node's side of [goworker.SlotEndpoint].
type slotStream = Child[None, goworker.Order, goworker.Report]

// serveRuns lets the actors of n do runs. It is called before n connects.
func serveRuns(n *Node) {
	const (
		describe = Func[identity.UUID, goworker.Description](goworker.DescribeEndpoint)
		names    = Func[identity.UUID, []string](goworker.NamesEndpoint)
		slot     = Task[goworker.Ask, None, goworker.Order, goworker.Report, None](goworker.SlotEndpoint)
	)
	n.engine.ServeRuns(n.cfg.Realm, n.cfg.Owner, plain([]Endpoint{
		describe.Serve(func(_ context.Context, actor identity.UUID) (goworker.Description, error) {
			return n.engine.Actor(actor).Describe(), nil
		}),
		names.Serve(func(_ context.Context, actor identity.UUID) ([]string, error) {
			return n.engine.EndpointsOf(actor)
		}),
		slot.Serve(func(ctx context.Context, c *slotStream, ask goworker.Ask) (None, error) {
			return None{}, serveSlot(ctx, n.engine, c, ask)
		}).WithBuffer(Buffer{Size: 16, Overrun: OverrunBlocks}),
	}))
}

// serveSlot holds a slot for the opener of c, until that closes its stream.
func serveSlot(ctx context.Context, n *engine.Node, c *slotStream, ask goworker.Ask) error {
	slot, err := n.Slots.Open(n.Actor(ask.Actor), ask.Endpoint, c.Peer().Node)
	if err != nil {
		return err
	}
	defer slot.Close()
	if err := c.Started(ctx, None{}); err != nil {
		return err
	}
	open, stop := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	reading.Go(func() {
		defer stop()
		for order, err := range c.All(open) {
			if err != nil {
				return
			}
			slot.Apply(order)
		}
	})
	return slot.Serve(open, func(r goworker.Report) error { return c.Send(ctx, r) })
}
