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
)

// A CollectorConfig configures a [Collector]. Bus is required.
type CollectorConfig struct {
	// Bus connects to the nodes. It stays open when the collector closes.
	Bus Bus
	// Realm separates clusters that share a broker. If empty, it is "default".
	Realm string
	// Size is how many events are kept, and Routine how many routine ones in addition. If zero,
	// they are 16384 and 8192, which take about 12 MiB when full. Events that nobody has read for
	// a minute are compressed to a tenth of that.
	Size, Routine int
	// Call is how often nodes are asked for the number of their last event, so that a lost batch is
	// noticed even if it was the last one. If zero, it is 30 seconds.
	Call time.Duration
	// Logger gets the number of missed events. If nil, nothing is logged.
	Logger *slog.Logger
}

// Bounds of a collector.
const (
	maxSources  = 16 << 10    // Nodes that are remembered. Beyond that, those silent for the longest time are forgotten.
	maxGaps     = 1024        // Gaps that wait to be filled. Others stay.
	fetchers    = 4           // Goroutines that fill them.
	patience    = time.Second // For one answer of a node.
	maxAnswers  = 64          // To fill one gap: a node keeps what fits in 12.
	fetchTries  = 10
	fetchPause  = 50 * time.Millisecond // Between them, if nobody subscribes: the broker may not know a new subscription yet.
	reportEvery = time.Minute           // How often missed events are logged, at most.
	tidyEvery   = 30 * time.Second
	sourceFor   = 15 * time.Minute // How long a silent node is remembered. If it returns later, its events are fetched again.
)

// A Collector keeps the newest events of all nodes of a realm.
type Collector struct {
	cfg         CollectorConfig
	subjects    subjects
	ring        *Ring[Event]
	cancels     cancels
	runs        pastRuns
	unsubscribe func()
	gaps        chan gap
	missed      atomic.Uint64
	reported    uint64 // How many of missed were logged. Used by call alone.
	done        context.Context
	stop        context.CancelFunc
	wg          sync.WaitGroup

	mu      sync.Mutex // Guards sources.
	sources map[identity.UUID]source
}

// A source is what a collector knows about a node.
type source struct {
	last  uint64 // The number of the last event that there was.
	heard time.Time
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
	if c.unsubscribe, err = cfg.Bus.Subscribe(c.subjects.batches("*"), "", c.take); err != nil {
		return nil, fmt.Errorf("collect events: %w", err)
	}
	c.done, c.stop = context.WithCancel(context.Background())
	c.wg.Go(c.call)
	for range fetchers {
		c.wg.Go(c.fill)
	}
	return c, nil
}

// Ring returns the collected events, numbered in the order in which they arrived. The Seq of an
// event is still the number that its node gave it.
func (c *Collector) Ring() *Ring[Event] { return c.ring }

// Missed returns how many events this collector neither received nor could fetch. If there are too
// many at once, nodes leave out routine ones.
func (c *Collector) Missed() uint64 { return c.missed.Load() }

// Close stops the collector. It may be called twice.
func (c *Collector) Close() {
	c.unsubscribe()
	c.stop()
	c.wg.Wait()
	c.ring.Close()
}

// call asks the nodes for the number of their last event, again and again. In between it frees memory.
func (c *Collector) call() {
	ticker := time.NewTicker(c.cfg.Call)
	defer ticker.Stop()
	report := time.NewTicker(reportEvery)
	defer report.Stop()
	tidy := time.NewTicker(tidyEvery)
	defer tidy.Stop()
	_ = c.cfg.Bus.Publish(c.subjects.roll(), "", nil) // The next one follows.
	for {
		select {
		case <-ticker.C:
			_ = c.cfg.Bus.Publish(c.subjects.roll(), "", nil)
		case now := <-tidy.C:
			c.ring.pack(packEvents)
			c.forget(now.Add(-max(sourceFor, 2*c.cfg.Call)))
		case <-report.C:
			if missed := c.missed.Load(); missed > c.reported {
				c.cfg.Logger.Warn("events missed", slog.Uint64("events", missed-c.reported))
				c.reported = missed
			}
		case <-c.done.Done():
			return
		}
	}
}

// take handles a batch that a node published.
func (c *Collector) take(subject, _ string, data []byte) {
	var b batch
	if err := decoder.Unmarshal(data, &b); err != nil || b.check(c.subjects.sender(subject)) != nil {
		return // No correct node sends it.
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

// advance records the number of the node's last event, and returns the one before.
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

// makeRoom forgets the nodes that were silent for the longest time, if there are too many. It
// forgets many at once, because it has to look at all. c.mu is held.
func (c *Collector) makeRoom() {
	if len(c.sources) < maxSources {
		return
	}
	nodes := slices.SortedFunc(maps.Keys(c.sources), func(a, b identity.UUID) int { return c.sources[a].heard.Compare(c.sources[b].heard) })
	for _, id := range nodes[:maxSources/4] {
		delete(c.sources, id)
	}
}

// forget forgets the nodes that have been silent since a time.
func (c *Collector) forget(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.sources)
	maps.DeleteFunc(c.sources, func(_ identity.UUID, s source) bool { return s.heard.Before(since) })
	if len(c.sources) < before {
		c.sources = maps.Collect(maps.All(c.sources)) // A map that was large stays large.
	}
}

// add adds the events of b after number last to the ring.
func (c *Collector) add(b *batch, last uint64) {
	told := uint64(0)
	for i := range b.Events {
		if e := &b.Events[i]; e.Seq > last {
			c.ring.Add(e, e.isRoutine())
			c.cancels.add(e)
			if e.isOfRun() {
				c.runs.put(e.run())
			}
			told++
		}
	}
	if from := max(last, b.After); b.To > from {
		c.missed.Add(b.To - from - told)
	}
}

// fill fetches the events of gaps.
func (c *Collector) fill() {
	for {
		select {
		case g := <-c.gaps:
			for answers := 1; g.After < g.To; answers++ {
				b, err := c.fetch(g)
				if err != nil || b.To <= g.After || answers == maxAnswers { // The node is gone, does not have them any more, or is faulty.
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

// ask returns the answer of a node.
func (c *Collector) ask(ctx context.Context, node identity.UUID, question []byte) (*batch, error) {
	return ask(ctx, c.cfg.Bus, c.subjects, node, question)
}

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
	Contexts []Event // The oldest, each as the event of its start.
	Total    int     // How many contexts there are.
	Pools    []Pool
	Direct   []identity.UUID // The nodes to which it is connected directly.
}

// Running asks a node what runs on it now.
func (c *Collector) Running(ctx context.Context, node identity.UUID) (Load, error) {
	b, err := c.ask(ctx, node, must(encoder.Marshal(question{Running: true})))
	if err != nil {
		return Load{}, fmt.Errorf("ask node %v what runs: %w", node, err)
	}
	return Load{b.Events, b.Running, b.Pools, b.Direct}, nil
}

// fetch asks a node for a part of a gap.
func (c *Collector) fetch(g gap) (b *batch, err error) {
	data := must(encoder.Marshal(g.question))
	for range fetchTries {
		ctx, stop := context.WithTimeout(c.done, patience)
		b, err = c.ask(ctx, g.node, data)
		stop()
		if err == nil && (b.After != g.After || b.To > g.To) {
			return nil, errors.New("an answer to another question")
		}
		if err == nil {
			return b, nil
		}
		select {
		case <-time.After(fetchPause):
		case <-c.done.Done():
			return nil, err
		}
	}
	return nil, err
}
