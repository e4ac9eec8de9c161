package cluster

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// keepName is how long a node remembers the actors of a name after its last job, as discovery does.
const keepName = time.Minute

// spreadState is the state that all calls of [Node.Spread] on a node share.
type spreadState struct {
	running sync.WaitGroup // The goroutines of subscriptions and watches.
	listed  sync.Map       // Its keys are the *work.Item of [nodeDoor.ListWaiting].

	mu     sync.Mutex // Guards what follows, and the users and leftAt of each dispatch.
	names  map[string]*dispatch
	kept   int // How many names were left when unused ones were last dropped.
	closed bool
}

// enter returns the dispatch for a name. leave must follow.
func (g *spreadState) enter(n *Node, name string) *dispatch {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := g.names[name]
	if d == nil {
		if g.names == nil {
			g.names = make(map[string]*dispatch)
		}
		if len(g.names) > 2*g.kept {
			maps.DeleteFunc(g.names, func(_ string, d *dispatch) bool { return d.users == 0 && time.Since(d.leftAt) >= keepName })
			g.kept = len(g.names)
		}
		d = &dispatch{node: n, name: name, machine: spread.Dispatcher{Node: n.ID().Node.UUID, IsSilent: n.engine.Links.IsSilent}}
		g.names[name] = d
	}
	d.users++
	return d
}

// leave undoes enter. A name that has never had an actor is dropped at once, because anybody can make up such names.
func (g *spreadState) leave(d *dispatch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if d.users--; d.users > 0 {
		return
	}
	d.leftAt = time.Now()
	if d.edition.Load() == 0 {
		delete(g.names, d.name)
	}
}

// all returns the dispatches of all names.
func (g *spreadState) all() []*dispatch {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Values(g.names))
}

// begin runs f on a new goroutine. If the node is closed, it does not run f and returns false.
func (g *spreadState) begin(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.running.Go(f)
	}
	return !g.closed
}

// close waits for the goroutines, whose contexts and watches have ended with the node.
func (g *spreadState) close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}

// A dispatch drives the [spread.Dispatcher] of one name.
type dispatch struct {
	node   *Node
	name   string
	users  int       // The calls of Spread that run.
	leftAt time.Time // When the last one ended.

	edition atomic.Uint64 // Of the known actors; see [discovery.Client.QueryChanged]. mu guards changes.

	mu      sync.Mutex // Guards what follows, and the subscriptions.
	machine spread.Dispatcher
	entries map[identity.UUID]discovery.Entry
	timer   *time.Timer        // For the machine's next tick. After the last job, ticks go on for a second.
	due     time.Time          // When timer fires; zero if it is stopped.
	unwatch context.CancelFunc // Ends the watch of the name; nil while there is none.
}

// step passes an event to the machine, and carries out its orders.
func (d *dispatch) step(event func(now time.Time) []spread.Order) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	// A subscription that cannot be opened ends at once, which leads to more orders.
	for unopened := d.carryOut(event(now), nil); len(unopened) > 0; {
		unopened = d.carryOut(d.machine.Ended(now, unopened[0], spread.Gone, nil), unopened[1:])
	}
	if due := d.machine.Wake(); !due.IsZero() && (d.due.IsZero() || due.Before(d.due)) {
		d.due = due
		if d.timer == nil {
			d.timer = time.AfterFunc(due.Sub(now), d.tick)
		} else {
			d.timer.Reset(due.Sub(now))
		}
	}
}

// carryOut carries out orders without waiting. It appends to unopened the subscriptions that a closed node cannot open.
func (d *dispatch) carryOut(orders []spread.Order, unopened []*spread.Subscription) []*spread.Subscription {
	for _, o := range orders {
		switch o.Act {
		case spread.Open:
			if !d.open(o) {
				unopened = append(unopened, o.Subscription)
			}
		case spread.Send:
			subscriptionOf(o.Subscription).startSending()
		case spread.Close:
			subscriptionOf(o.Subscription).leave()
		case spread.Revoke:
			d.revoke(searchOf(o.Job), o.Actor)
		default:
			searchOf(o.Job).orders <- o
		}
	}
	return unopened
}

func searchOf(j *spread.Job) *search {
	s, _ := j.Data.(*search)
	return s
}

func subscriptionOf(state *spread.Subscription) *subscription {
	sub, _ := state.Data.(*subscription)
	return sub
}

// tick runs when the timer fires. It also watches the name while jobs wait, so that they get actors that come later.
func (d *dispatch) tick() {
	d.step(func(now time.Time) []spread.Order {
		d.due = time.Time{}
		orders := d.machine.Tick(now)
		switch {
		case d.unwatch == nil && d.machine.HasJobs():
			var ctx context.Context
			ctx, d.unwatch = context.WithCancel(context.Background())
			d.node.spreading.begin(func() { d.watch(ctx) })
		case d.unwatch != nil && d.machine.Wake().IsZero():
			d.unwatch()
			d.unwatch = nil
		}
		return orders
	})
}

// watch looks up the actors whenever they change, until ctx is done or the node closes.
func (d *dispatch) watch(ctx context.Context) {
	changes, err := d.node.engine.Registry.Watch(ctx, d.name)
	if err != nil { // The name has been found, so it is valid.
		return
	}
	for range changes {
		_ = d.update(ctx) // After an error, jobs go on waiting for the actors that are known.
	}
}

// look tells the machine which actors have the name, and measures this as a job's lookup.
func (d *dispatch) look(ctx context.Context) error {
	meter := d.node.engine.Observer.Meter
	begun := meter.Now()
	err := d.update(ctx)
	meter.LookedUp(ctx, begun, err)
	return err
}

// update tells the machine which actors have the name, if that has changed.
func (d *dispatch) update(ctx context.Context) error {
	known := d.edition.Load()
	entries, edition, err := d.node.engine.Registry.QueryChanged(ctx, d.name, known)
	if err != nil || edition == known {
		return err
	}
	d.step(func(now time.Time) []spread.Order {
		if edition <= d.edition.Load() { // Another job was faster.
			return nil
		}
		d.edition.Store(edition)
		// Each node asks in an order of its own, so that nodes do not all begin with the same actor.
		rand.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
		d.entries = make(map[identity.UUID]discovery.Entry, len(entries))
		ids := make([]identity.ActorID, len(entries))
		for i, e := range entries {
			ids[i], d.entries[e.Actor.UUID] = e.Actor, e
		}
		return d.machine.SetActors(now, ids)
	})
	return nil
}

// among returns the known actors whose name@node is one of names.
func (d *dispatch) among(names []string) (actors []identity.UUID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, e := range d.entries {
		if slices.Contains(names, e.Actor.String()) {
			actors = append(actors, id)
		}
	}
	return actors
}

// verify reports whether an actor is alive.
func (d *dispatch) verify(ctx context.Context, actor identity.ActorID) bool {
	d.mu.Lock()
	e, lives := d.entries[actor.UUID]
	d.mu.Unlock()
	if lives {
		lives, _ = d.node.engine.Registry.Verify(ctx, e)
	}
	return lives
}
