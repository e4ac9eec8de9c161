package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal/internal/hints"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// A CollectorConfig configures a [Collector]. Bus is required.
type CollectorConfig struct {
	// Bus connects to the nodes. It stays open when the collector closes.
	Bus Bus
	// Realm separates clusters that share a broker. If empty, it is "default".
	Realm string
	// Size is how many events are kept, and Routine how many routine ones in addition. If zero, they are
	// 16384 and 8192, which take about 12 MiB when full. Events that have not been read for a minute are
	// compressed to a tenth of that.
	Size, Routine int
	// Call is how often nodes are asked for the number of their last event, so that a lost batch is
	// noticed even if it was the last one. If zero, it is 30 seconds. From 128 nodes on, they are asked up to ten
	// times less often.
	Call time.Duration
	// Logger gets the number of missed events. If nil, nothing is logged.
	Logger *slog.Logger
	// History gets what should last. If nil, the collector leaves that to other collectors.
	History History
}

// Limits and intervals of a collector.
const (
	// maxSources limits how many nodes are tracked. Beyond it, the nodes that have been silent longest are
	// forgotten.
	maxSources = 16 << 10
	// maxGaps limits the queue of gaps to fill. The events of further gaps count as missed.
	maxGaps = 1024
	// fetchers is the number of goroutines that fill gaps.
	fetchers = 4
	// answerTimeout is how long to wait for one answer of a node.
	answerTimeout = time.Second
	// maxAnswers limits the requests for one gap. All events that a node keeps fit into 12 answers.
	maxAnswers = 64
	// fetchTries is how many times a failed request is tried.
	fetchTries = 10
	// fetchPause is the delay between tries. A request can fail at once because the broker does not know a
	// new node's subscription yet.
	fetchPause = 50 * time.Millisecond
	// reportEvery is the shortest time between two log messages about missed events.
	reportEvery = time.Minute
	// tidyEvery is how often unused events are compressed and silent nodes are forgotten.
	tidyEvery = 30 * time.Second
	// sourceTTL is how long a silent node is tracked. If the node returns later, its events are fetched
	// again.
	sourceTTL = 15 * time.Minute
)

// A Collector keeps the newest events of all nodes of a realm.
type Collector struct {
	cfg         CollectorConfig
	subjects    subjects
	ring        *Ring[Event]
	cancels     cancelHistory
	hints       hints.Index
	unsubscribe func()
	gaps        chan gap
	missed      atomic.Uint64
	reported    uint64 // The value of missed that was last logged. Only poll uses it.
	done        context.Context
	stop        context.CancelFunc
	wg          sync.WaitGroup

	mu      sync.Mutex // Guards sources.
	sources map[identity.UUID]source
}

// A source is what a collector knows about a node.
type source struct {
	last     uint64    // The highest event number that the node has announced.
	lastSeen time.Time // When the node's last batch arrived.
}

// A gap is a range of events of a node that did not arrive.
type gap struct {
	node identity.UUID
	question
}

// Collect starts a collector, which first asks all nodes for the events that they still have. The
// caller must close it.
func Collect(cfg CollectorConfig) (*Collector, error) {
	cfg.Size, cfg.Routine = cmp.Or(cfg.Size, 16<<10), cmp.Or(cfg.Routine, 8<<10)
	cfg.Call = cmp.Or(cfg.Call, 30*time.Second)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Collector{
		cfg: cfg, subjects: newSubjects(cfg.Realm), ring: NewRing[Event](cfg.Size, cfg.Routine),
		gaps: make(chan gap, maxGaps), sources: make(map[identity.UUID]source),
	}
	var err error
	if c.unsubscribe, err = cfg.Bus.Subscribe(c.subjects.batches("*"), "", c.receive); err != nil {
		return nil, fmt.Errorf("collect events: %w", err)
	}
	c.done, c.stop = context.WithCancel(context.Background())
	c.wg.Go(c.poll)
	for range fetchers {
		c.wg.Go(c.fillGaps)
	}
	return c, nil
}

// Ring returns the collected events, numbered in the order in which they arrived. The Seq of an
// event is still the number that its node gave it.
func (c *Collector) Ring() *Ring[Event] { return c.ring }

// Missed returns how many events this collector neither received nor could fetch. That includes the routine
// events that busy nodes leave out.
func (c *Collector) Missed() uint64 { return c.missed.Load() }

// Close stops the collector. It may be called twice.
func (c *Collector) Close() {
	c.unsubscribe()
	c.stop()
	c.wg.Wait()
	c.ring.Close()
}

// poll periodically asks all nodes for the number of their last event, which reveals lost batches. It also
// frees memory and logs how many events were missed. It returns when the collector closes.
func (c *Collector) poll() {
	ticker := time.NewTicker(c.cfg.Call)
	defer ticker.Stop()
	report := time.NewTicker(reportEvery)
	defer report.Stop()
	tidy := time.NewTicker(tidyEvery)
	defer tidy.Stop()
	polledAt, pause := time.Now(), c.cfg.Call
	_ = c.cfg.Bus.Publish(c.subjects.poll(), "", nil) // If this fails, the next tick tries again.
	for {
		select {
		case now := <-ticker.C:
			polledAt, pause = now, c.pollPause(polledAt)
			_ = c.cfg.Bus.Publish(c.subjects.poll(), "", nil)
			ticker.Reset(pause)
		case now := <-tidy.C:
			c.ring.pack(packEvents)
			c.forget(now.Add(-max(sourceTTL, 2*pause)))
		case <-report.C:
			if missed := c.missed.Load(); missed > c.reported {
				// Log: Events of nodes were lost, so `tandem explain` and the dashboard have gaps. Work is not
				// affected.
				c.cfg.Logger.Warn("events missed", slog.Uint64("events", missed-c.reported))
				c.reported = missed
			}
		case <-c.done.Done():
			return
		}
	}
}

// pollPause returns the time between two polls. It grows with the cluster, because all nodes answer at once, and to all
// collectors. Nodes that have been silent since the last poll have probably ended, and do not count.
func (c *Collector) pollPause(polledAt time.Time) time.Duration {
	const nodesPerCall, maxCalls = 128, 10
	c.mu.Lock()
	defer c.mu.Unlock()
	nodes := 0
	for _, s := range c.sources {
		if !s.lastSeen.Before(polledAt) {
			nodes++
		}
	}
	return c.cfg.Call * time.Duration(min(1+nodes/nodesPerCall, maxCalls))
}

// receive handles a batch that a node published. If events before the batch are missing, it queues the gap
// for the fetchers.
func (c *Collector) receive(subject, reply string, data []byte) {
	var b batch
	if err := decoder.Unmarshal(data, &b); err != nil || b.check(c.subjects.sender(subject)) != nil {
		return // Only a faulty node sends an invalid batch.
	}
	if b.Tails != nil || b.Calls != nil {
		c.keep(&b, reply)
		return
	}
	if h := c.cfg.History; b.IsGreeting && h != nil {
		h.Greet(b.Node, b.Takes)
	}
	last := c.advance(&b)
	if b.After > last {
		select {
		case c.gaps <- gap{b.Node.UUID, question{After: last, To: b.After}}:
		default:
			c.missed.Add(b.After - last)
		}
	}
	c.add(&b, last)
}

// advance records the number of the last event that b covers, and returns the number that was recorded for
// the node before.
func (c *Collector) advance(b *batch) (last uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, ok := c.sources[b.Node.UUID]
	if !ok {
		c.makeRoom()
	}
	c.sources[b.Node.UUID] = source{max(s.last, b.To), time.Now()}
	return s.last
}

// makeRoom forgets the nodes that have been silent longest, if the table is full. It removes a quarter of
// them at once, because it has to sort the whole table. c.mu must be held.
func (c *Collector) makeRoom() {
	if len(c.sources) < maxSources {
		return
	}
	nodes := slices.SortedFunc(maps.Keys(c.sources), func(a, b identity.UUID) int { return c.sources[a].lastSeen.Compare(c.sources[b].lastSeen) })
	for _, id := range nodes[:maxSources/4] {
		delete(c.sources, id)
	}
}

// forget removes the nodes whose last batch arrived before since.
func (c *Collector) forget(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.sources)
	maps.DeleteFunc(c.sources, func(_ identity.UUID, s source) bool { return s.lastSeen.Before(since) })
	if len(c.sources) < before {
		c.sources = maps.Collect(maps.All(c.sources)) // A map never shrinks, so copy it.
	}
}

// add stores the events of b whose number is above last. Events in the range of b that the node left out
// count as missed.
func (c *Collector) add(b *batch, last uint64) {
	added := uint64(0)
	for i := range b.Events {
		if e := &b.Events[i]; e.Seq > last {
			c.ring.Add(e, e.isRoutine())
			c.cancels.add(e)
			c.remember(e)
			c.noteHints(e)
			added++
		}
	}
	if from := max(last, b.After); b.To > from {
		c.missed.Add(b.To - from - added)
	}
}

// fillGaps fetches the events of queued gaps until the collector closes.
func (c *Collector) fillGaps() {
	for {
		select {
		case g := <-c.gaps:
			for answers := 1; g.After < g.To; answers++ {
				b, err := c.fetch(g)
				// Give up if the node is gone, no longer has the events, or is faulty.
				if err != nil || b.To <= g.After || answers == maxAnswers {
					c.missed.Add(g.To - g.After)
					break
				}
				c.add(b, g.After)
				g.After = b.To
			}
		case <-c.done.Done():
			return
		}
	}
}

// ask sends an encoded question to a node over the collector's bus.
func (c *Collector) ask(ctx context.Context, node identity.UUID, question []byte) (*batch, error) {
	return ask(ctx, c.cfg.Bus, c.subjects, node, question)
}

// ask sends an encoded question to a node, and decodes and validates the answer.
func ask(ctx context.Context, bus Bus, subjects subjects, node identity.UUID, question []byte) (*batch, error) {
	answer, err := bus.Request(ctx, subjects.fetch(node), question)
	if err != nil {
		return nil, err
	}
	b := new(batch)
	if err = decoder.Unmarshal(answer, b); err == nil {
		err = b.check(node.String())
	}
	return b, err
}

// A Load is what runs on a node at one moment.
type Load struct {
	Contexts []Event // The oldest contexts, each described by the event of its start.
	Total    int     // How many contexts there are.
	Pools    []Pool
	Direct   []identity.UUID // The nodes to which this node has a direct connection.
}

// Running asks a node what runs on it now.
func (c *Collector) Running(ctx context.Context, node identity.UUID) (Load, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Running: true})))
	if err != nil {
		return Load{}, fmt.Errorf("ask node %v what runs: %w", node, err)
	}
	return Load{b.Events, b.Running, b.Pools, b.Direct}, nil
}

// fetch asks a node for the events of g, and retries if the request fails. The answer may cover only the
// start of the gap.
func (c *Collector) fetch(g gap) (b *batch, err error) {
	data := must.Get(encoder.Marshal(g.question))
	for range fetchTries {
		ctx, stop := lag.WithTimeout(c.done, answerTimeout)
		b, err = c.ask(ctx, g.node, data)
		stop()
		if err == nil && (b.After != g.After || b.To > g.To) {
			return nil, errors.New("an answer to another question")
		}
		if err == nil {
			return b, nil
		}
		if sleep.For(c.done, fetchPause) != nil {
			return nil, err
		}
	}
	return nil, err
}
