// Command peer is a node process for the end-to-end tests of scenarios D-01 to D-05 and H-02 to H-09. It prints how
// each task of its actor ended, as JSON lines.
//
// With --find, it runs no actor, but repeatedly looks up a name and calls the actors that it finds. With --flood, it
// runs no actor, and saturates the link to the sleeper. With --through, its actor starts a chain of tasks through
// other actors. With --counter, it competes for a singleton and calls it. With --host or --rooms, it runs
// or uses entities.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/user/nodeenv"
)

// The tests that open these endpoints declare them again.
const (
	sleep = cluster.Task[cluster.None, string, cluster.None, cluster.None, cluster.None]("sleep")
	count = cluster.Task[cluster.None, cluster.None, int, int, cluster.None]("count")
	visit = cluster.Task[cluster.None, cluster.None, cluster.None, cluster.None, cluster.None]("visit")
	obey  = cluster.Task[cluster.None, cluster.None, string, string, cluster.None]("obey")
	nap   = cluster.Func[cluster.None, cluster.None]("nap")
	weigh = cluster.Func[[]byte, uint32]("weigh")
	pour  = cluster.Task[cluster.None, cluster.None, cluster.None, []byte, cluster.None]("pour")
	hold  = cluster.Task[string, cluster.None, cluster.None, cluster.None, cluster.None]("hold")
	feed  = cluster.Task[int, cluster.None, cluster.None, int, cluster.None]("feed")
)

func main() {
	join := flag.String("join", "", "URL of the cluster")
	name := flag.String("name", "", "name of the node")
	actor := flag.String("actor", "", "sleeper, just_caller, canceller, feeder, or any other name")
	drain := flag.Duration("drain", 0, "how long what runs may go on after a signal")
	find := flag.String("find", "", "name to look for instead")
	through := flag.String("through", "", "actors with commas between them, each of which works for the one before")
	flood := flag.Duration("flood", 0, "how long to call the sleeper with more than its link can carry, instead")
	calls := flag.Int("calls", 0, "how often to find and call the sleeper, instead")
	var c counter
	var r rooms
	var cfg cluster.Config
	flag.BoolVar(&r.isHost, "host", false, "run entities of the kind room instead")
	flag.IntVar(&r.count, "rooms", 0, "how many rooms to enter on SIGHUP, instead")
	flag.StringVar(&c.store, "counter", "", "socket of a store, to run a counter as a singleton instead")
	flag.DurationVar(&c.timeout, "timeout", time.Minute, "with --counter, how long a call or a drain may take")
	flag.DurationVar(&cfg.Lease, "lease", 0, "with --counter, the length of the lease")
	flag.DurationVar(&cfg.LinkTimeout, "link-timeout", 0, "with --counter, --host or --rooms, how long another node may be silent")
	flag.StringVar(&cfg.Keys, "keys", "", "with --counter, --host or --rooms, the directory of the cluster's keys")
	flag.StringVar(&cfg.Direct, "direct", "", "with --counter, --host or --rooms, the address for direct connections")
	flag.Parse()
	var err error
	cfg.Name, cfg.Join = *name, *join
	switch {
	case c.store != "":
		err = c.run(cfg)
	case r.isHost || r.count > 0:
		err = r.run(cfg)
	default:
		err = run(*join, *name, *actor, *find, *through, *drain, *flood, *calls)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "peer:", err)
		os.Exit(1)
	}
}

func run(join, name, actor, find, through string, drain, flood time.Duration, calls int) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	shutdown, err := otelsetup.Start(ctx, cmp.Or(name, engine.Name), slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		return err
	}
	defer shutdown(ctx)
	cluster.RunChild(cluster.Config{Kinds: []cluster.Kind{engine}})
	joining, cancel := context.WithTimeout(ctx, time.Minute) // A loaded machine may need more than the usual 5 seconds.
	defer cancel()
	settings, err := nodeenv.Read()
	if err != nil {
		return err
	}
	n, err := cluster.Start(joining, cluster.Config{Name: name, Join: join, Direct: os.Getenv("TANDEM_DIRECT"), LinkTimeout: settings.LinkTimeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	p := &peer{node: n, out: json.NewEncoder(os.Stdout)}
	if find != "" {
		p.look(ctx, find)
		return nil
	}
	if calls > 0 {
		p.call(ctx, calls)
		return nil
	}
	if flood > 0 {
		if err = p.flood(ctx, flood); err == nil {
			<-ctx.Done() // Keep the connections open, so that the test can read their byte counts.
		}
		return err
	}
	if through != "" {
		return p.begin(ctx, actor, strings.Split(through, ","))
	}
	endpoints := map[string][]cluster.Endpoint{
		"sleeper":     {sleep.Serve(p.sleep), count.Serve(p.count), nap.Serve(p.nap), pour.Serve(p.pour), weigh.Serve(p.weigh)},
		"just_caller": {visit.Serve(p.visit), hold.Serve(p.hold)},
		"canceller":   {obey.Serve(p.obey)},
		"feeder":      {feed.Serve(p.feed)},
	}[actor]
	if endpoints == nil {
		endpoints = []cluster.Endpoint{relay.Serve(p.relay)}
	}
	if _, err := n.Spawn(ctx, actor, endpoints...); err != nil {
		return err
	}
	p.report(end{Task: "ready"})
	<-ctx.Done()
	if drain > 0 {
		draining, stop := context.WithTimeout(context.Background(), drain)
		defer stop()
		p.report(end{Task: "drain"}.of(n.Drain(draining)))
	}
	return nil
}

// An end is one line of output. It reports how a task ended.
type end struct {
	Task         string `json:"task"`
	Err          string `json:"err,omitempty"`
	Canceller    string `json:"canceller,omitempty"`
	Reason       string `json:"reason,omitempty"`
	Source       string `json:"source,omitempty"`
	CancelCalled bool   `json:"cancel_called,omitempty"`
	By           string `json:"by,omitempty"` // the actor that ended the context

	// For a lookup: its start and end in Unix milliseconds, and the uuids of the actors found.
	Begun int64    `json:"begun,omitempty"`
	Ended int64    `json:"ended,omitempty"`
	Found []string `json:"found,omitempty"`

	// For a flood: the number of calls, or the duration of a cancel in milliseconds.
	Calls int   `json:"calls,omitempty"`
	Took  int64 `json:"took,omitempty"`
}

// The interval and timeout of lookups, and the interval of calls to each actor found.
const (
	lookEvery = 200 * time.Millisecond
	lookWait  = 10 * time.Second
	echoEvery = 50 * time.Millisecond
)

// look reports the actors with a name repeatedly, until ctx is done. It keeps calling each of them, because only
// nodes that exchange messages open direct connections.
func (p *peer) look(ctx context.Context, name string) {
	var called sync.Map
	var calling sync.WaitGroup
	defer calling.Wait()
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for ctx.Err() == nil {
		e := end{Task: "look", Begun: time.Now().UnixMilli()}
		looking, stop := context.WithTimeout(ctx, lookWait)
		found, err := p.node.FindAll(looking, name)
		stop()
		for _, portal := range found {
			id := portal.ID().UUID.String()
			e.Found = append(e.Found, id)
			if _, is := called.LoadOrStore(id, true); !is {
				calling.Go(func() { p.echo(ctx, portal); called.Delete(id) })
			}
		}
		e.Ended = time.Now().UnixMilli()
		p.report(e.of(err))
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// echo calls an actor until a call fails, and reports that call.
func (p *peer) echo(ctx context.Context, actor *cluster.Portal) {
	for now := range time.Tick(echoEvery) {
		got, err := echo.Call.Call(ctx, actor, now.String())
		if err == nil && got != now.String() {
			err = fmt.Errorf("the echo of %q is %q", now, got)
		}
		if err != nil {
			p.report(end{Task: "echo", Begun: now.UnixMilli(), Found: []string{actor.ID().UUID.String()}}.of(err))
			return
		}
	}
}

// of returns e with the text of err and, if err is a cancel, its canceller, reason and source.
func (e end) of(err error) end {
	if err == nil {
		return e
	}
	e.Err = err.Error()
	if c, ok := errors.AsType[*cluster.Canceled](err); ok {
		e.Canceller = c.Canceller.Name
		e.Reason = c.Reason()
		e.Source = c.Source.Name
	}
	return e
}

// A peer reports what happens to the tasks of its node.
type peer struct {
	node *cluster.Node

	mu  sync.Mutex // Guards out.
	out *json.Encoder
}

func (p *peer) report(e end) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.out.Encode(e); err != nil {
		fmt.Fprintln(os.Stderr, "peer: report:", err)
	}
}

// sleep starts and waits to be canceled.
func (p *peer) sleep(ctx context.Context, c *cluster.Child[string, cluster.None, cluster.None], _ cluster.None) (none cluster.None, err error) {
	defer func() {
		p.report(end{Task: "sleep", CancelCalled: c.State().CancelCalled, By: c.State().EndedBy.Name}.of(context.Cause(ctx)))
	}()
	if err := c.Started(ctx, "asleep"); err != nil {
		return none, err
	}
	<-ctx.Done()
	return none, ctx.Err()
}

// weigh returns the checksum of v.
func (*peer) weigh(_ context.Context, v []byte) (uint32, error) { return crc32.ChecksumIEEE(v), nil }

// count answers each number with the next.
func (p *peer) count(ctx context.Context, c *cluster.Child[cluster.None, int, int], _ cluster.None) (none cluster.None, err error) {
	defer func() {
		p.report(end{Task: "count", CancelCalled: c.State().CancelCalled, By: c.State().EndedBy.Name}.of(context.Cause(ctx)))
	}()
	if err := c.Started(ctx, none); err != nil {
		return none, err
	}
	for n, err := range c.All(ctx) {
		if err != nil {
			return none, err
		}
		if err := c.Send(ctx, n+1); err != nil {
			return none, err
		}
	}
	return none, errors.New("the parent ended its stream")
}

// nap waits to be canceled, as a function.
func (p *peer) nap(ctx context.Context, _ cluster.None) (none cluster.None, err error) {
	defer func() { p.report(end{Task: "nap"}.of(context.Cause(ctx))) }()
	p.report(end{Task: "napping"})
	<-ctx.Done()
	return none, ctx.Err()
}

// pour sends data until Send fails.
func (p *peer) pour(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, []byte], _ cluster.None) (none cluster.None, err error) {
	defer func() { p.report(end{Task: "pour", By: c.State().EndedBy.Name}.of(err)) }()
	for err = c.Started(ctx, none); err == nil; {
		err = c.Send(context.WithoutCancel(ctx), make([]byte, 64<<10))
	}
	return none, err
}

// feedEvery is the time between two numbers of feed.
const feedEvery = 20 * time.Millisecond

// feed sends consecutive numbers, starting at n.
func (p *peer) feed(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, int], n int) (none cluster.None, err error) {
	ticker := time.NewTicker(feedEvery)
	defer ticker.Stop()
	for err = c.Started(ctx, none); err == nil; n++ {
		select {
		case <-ticker.C:
			err = c.Send(ctx, n)
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
	return none, err
}

// hold keeps the named task of the sleeper open, without reading from it.
func (p *peer) hold(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], task string) (none cluster.None, err error) {
	defer func() { p.report(end{Task: "hold"}.of(err)) }()
	sleeper, err := p.node.Find(ctx, "sleeper")
	if err != nil {
		return none, err
	}
	wait := func(ctx context.Context) error {
		if err := c.Started(ctx, none); err != nil {
			return err
		}
		<-ctx.Done()
		return ctx.Err()
	}
	switch task {
	case "sleep":
		_, err = sleep.Open(ctx, sleeper, none, func(ctx context.Context, _ *cluster.Parent[cluster.None, cluster.None, cluster.None], _ string) error {
			return wait(ctx)
		})
	case "count":
		_, err = count.Open(ctx, sleeper, none, func(ctx context.Context, _ *cluster.Parent[int, int, cluster.None], _ cluster.None) error {
			return wait(ctx)
		})
	case "pour":
		slow := sleeper.WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks})
		_, err = pour.Open(ctx, slow, none, func(ctx context.Context, _ *cluster.Parent[cluster.None, []byte, cluster.None], _ cluster.None) error {
			return wait(ctx)
		})
	}
	return none, err
}

// visit streams with the sleeper until that ends.
func (p *peer) visit(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], _ cluster.None) (none cluster.None, err error) {
	sleeper, err := p.node.Find(ctx, "sleeper")
	if err != nil {
		return none, err
	}
	var handle *cluster.Parent[int, int, cluster.None]
	_, err = count.Open(ctx, sleeper, none, func(ctx context.Context, down *cluster.Parent[int, int, cluster.None], _ cluster.None) error {
		handle = down
		if err := errors.Join(down.Send(ctx, 0), c.Started(ctx, none)); err != nil {
			return err
		}
		for n, err := range down.All(ctx) {
			if err == nil {
				err = down.Send(ctx, n)
			}
			if err != nil {
				return err
			}
		}
		return errors.New("the sleeper ended its stream")
	})
	state := handle.State()
	up, _ := c.Canceller()
	p.report(end{Task: "visit", CancelCalled: state.CancelCalled || c.State().CancelCalled, By: state.EndedBy.Name + up.Name}.of(err))
	return none, err
}

// obey cancels each actor whose name it receives.
func (p *peer) obey(ctx context.Context, c *cluster.Child[cluster.None, string, string], _ cluster.None) (none cluster.None, err error) {
	defer func() { p.report(end{Task: "obey"}.of(context.Cause(ctx))) }()
	if err := c.Started(ctx, none); err != nil {
		return none, err
	}
	for name, err := range c.All(ctx) {
		if err != nil {
			return none, err
		}
		victim, err := p.node.Find(ctx, name)
		if err != nil {
			return none, err
		}
		err = victim.Cancel(ctx, errors.New("budget spent"))
		p.report(end{Task: "cancel"}.of(err))
		if err := c.Send(ctx, name); err != nil {
			return none, err
		}
	}
	return none, errors.New("the parent ended its stream")
}
