package dispatch

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A Config configures a [Dispatcher]. Only Realm and QueueFor may be zero.
type Config struct {
	Store  Store
	Past   Past
	Bus    journal.Bus
	Realm  string
	Name   string // Of this registrar.
	Logger *slog.Logger
	// QueueFor has names for which runs are accepted although no actor has had them.
	QueueFor []string

	// Actors returns the live actors for which is returns true.
	Actors func(is func(identity.ActorID) bool) []identity.ActorID
	// Nodes returns whether each known node is alive, and why some may be missing.
	Nodes func() (isAlive map[identity.NodeID]bool, incomplete error)
	// Takers returns whether each live node takes runs from the queue. It leaves out those of which that is not known.
	Takers func() map[identity.NodeID]bool
	// Room returns how many bytes the waiting runs may take in the store, and whether that outlasts the registrars.
	Room func() (bytes int64, lasts bool)
	// Needed returns how many bytes the store spares for open steps. It may be nil.
	Needed func() store.NeededBytes
	// MemoryLimit is that of the process, or zero.
	MemoryLimit int64
	// Gone carries out the word that a node has ended, and then calls answer, unless it has failed. It must not block.
	Gone func(g queue.Gone, answer func(queue.Answer))
	// HowGone says how a node has ended, as in a [queue.Loss], or returns "" without such a word. It may be nil.
	HowGone func(node identity.UUID) string
	// Versions returns the version of each other server, or "" if that is unknown. It may be nil.
	Versions func() map[string]string
	// RefusedNodes returns the nodes that are refused for their protocol, and may come back with their ends. It may be nil.
	RefusedNodes func() map[identity.UUID]bool
	// Machines is nil unless machines can join with keys of their own.
	Machines Machines
	// Fork is the id that the store takes if it turns out to be a copy. It is zero unless the store is known to be
	// in a new place, because nodes must notice a return to the state before a failover or a restore (Q23).
	Fork identity.UUID
	// Traces makes the spans of runs that are canceled in the queue. If nil, it is the global provider.
	Traces trace.TracerProvider

	started time.Time // When Start was called.
}

// Limits of the requests that wait for their round. Their senders repeat further ones.
const (
	maxCalls     = 8192
	maxCallBytes = 16 << 20
)

// termPause is the shortest time between two terms of one registrar.
const termPause = 100 * time.Millisecond

// A Dispatcher serves the queue whenever its registrar has a term.
type Dispatcher struct {
	cfg         Config
	inbox       atomic.Pointer[inbox] // Nil without a term.
	unsubscribe func()
	stop        context.CancelFunc
	running     sync.WaitGroup
}

// An inbox has the requests that wait for a round of one term.
type inbox struct {
	calls chan *call
	bytes atomic.Int64
}

// A call is a request, and the answer that it gets when its round is committed.
type call struct {
	request queue.Request
	sent    time.Time // By the clock of the sender.
	reply   string    // Empty if it gets no answer in this round.
	size    int
	answer  queue.Answer
	roots   []identity.UUID // Of its tree.
	shared  *Shared         // Nil unless it asks for the shared runs of its tree.

	needsProof bool          // A joined machine uses the name of a login; see names.go.
	sender     identity.UUID // Zero for a registrar.

	// These are for starts that share a message; see adds.go.
	message      *sharedCall
	follows      *call // The start that this one must not overtake, or nil.
	isAsExpected bool  // Its run is as [queue.Add.Queued] says.
}

// send sends the answer of c, unless c was parked as a long poll.
func (c *call) send(cfg *Config) {
	if c.reply == "" {
		return
	}
	if c.message != nil {
		cfg.answer(c.reply, queue.Answer{Added: c.message.answers()})
		return
	}
	cfg.answer(c.reply, c.answer)
}

// callsOf yields the calls whose requests are of the kind R, each with its request.
func callsOf[R queue.Request](calls []*call) iter.Seq2[*call, R] {
	return func(yield func(*call, R) bool) {
		for _, c := range calls {
			if r, ok := c.request.(R); ok && !yield(c, r) {
				return
			}
		}
	}
}

// Start starts a dispatcher. The caller must close it.
func Start(cfg Config) (_ *Dispatcher, err error) {
	cfg.started = time.Now()
	d := &Dispatcher{cfg: cfg}
	// There is no queue group: every registrar gets each request, and only the leader answers.
	if d.unsubscribe, err = cfg.Bus.Subscribe(queue.AllSubjects(cfg.Realm), "", d.receive); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	d.stop = stop
	d.running.Go(func() { d.run(ctx) })
	return d, nil
}

// Close ends the term, if there is one.
func (d *Dispatcher) Close() {
	d.stop()
	d.running.Wait()
	d.unsubscribe()
}

// IsLeader reports whether this registrar serves the queue now.
func (d *Dispatcher) IsLeader() bool { return d.inbox.Load() != nil }

// run repeatedly waits to become the leader, and serves the queue until leadership is lost. It returns when ctx is
// done, which is an orderly shutdown and needs no warning.
func (d *Dispatcher) run(ctx context.Context) {
	for {
		term, err := d.cfg.Store.Lead(ctx)
		// Lead fails only when ctx is done.
		if err != nil {
			return
		}
		err = d.serve(ctx, term)
		term.Close()
		if ctx.Err() == nil {
			// Log: The registrar has lost the others, or its store. Another one takes over if it can; otherwise queued
			// runs wait.
			d.cfg.Logger.Warn("no longer serves the queue", slog.Any("error", err))
		}
		// The pause prevents a busy loop if serving keeps failing at once.
		if sleep.For(ctx, termPause) != nil {
			return
		}
	}
}

// serve loads the queue from the store, and handles requests until the leader term is over. It returns the cause. The
// inbox is published only after loading, so the registrar does not answer before it is ready.
func (d *Dispatcher) serve(ctx context.Context, term LeaderTerm) error {
	s := newQueueState(&d.cfg, term)
	if err := s.load(ctx); err != nil {
		return err
	}
	in := &inbox{calls: make(chan *call, maxCalls)}
	d.inbox.Store(in)
	defer d.inbox.Store(nil)
	return s.run(ctx, in)
}

// receive handles a message to the queue. All registrars get each message, and only the leader has an inbox and
// answers. Unreadable messages and those without a sender or a reply address are dropped. Pings and reports of dead nodes need none
// of the queue's state, and are handled directly. All other requests wait in the inbox to be handled and committed
// together.
func (d *Dispatcher) receive(subject, reply string, data []byte) {
	in := d.inbox.Load()
	if in == nil || reply == "" {
		return
	}
	sender, ok := queue.SenderOf(d.cfg.Realm, subject)
	if !ok {
		return
	}
	request, sent, err := queue.DecodeRequest(data)
	// A message that combines several requests is readable, so its sender is told why it is refused.
	if errors.Is(err, queue.ErrSeveralRequests) {
		d.cfg.answer(reply, refusal(queue.Invalid, "%v", err))
	}
	if err != nil {
		return
	}
	if namesTooManyRuns(request) {
		d.cfg.answer(reply, refusal(queue.Invalid, "a forecast may name %d runs, and a renewal %d", journal.MaxPage, queue.MaxRenewed))
		return
	}
	switch r := request.(type) {
	case queue.Ping:
		d.cfg.answer(reply, queue.Answer{})
	case *queue.Gone:
		d.cfg.Gone(*r, func(a queue.Answer) { d.cfg.answer(reply, a) })
	case *queue.Adds:
		if len(r.All) == 0 || len(r.All) > queue.MaxAdds {
			d.cfg.answer(reply, refusal(queue.Invalid, "a message may have from 1 to %d starts", queue.MaxAdds))
			return
		}
		d.admit(in, sender, &call{message: splitAdds(r, sent, sender, reply), size: len(data)})
	default:
		d.admit(in, sender, &call{request: r, sent: sent, sender: sender, reply: reply, size: len(data)})
	}
}

// namesTooManyRuns reports whether r asks about so many runs that it would hold up the other requests that are handled
// together with it. Forecast and Waiters are lists of run ids, and Renew lists the runs whose leases a node extends.
func namesTooManyRuns(r queue.Request) bool {
	switch r := r.(type) {
	case queue.Forecast:
		return len(r) > journal.MaxPage
	case queue.Waiters:
		return len(r) > journal.MaxPage
	case *queue.Exchange:
		return len(r.Renew) > queue.MaxRenewed
	case *queue.Watch:
		return len(r.Add) > queue.MaxWatched
	}
	return false
}

// put adds c without waiting. If the inbox is full, it drops c, whose sender will repeat it.
func (in *inbox) put(c *call) {
	if in.bytes.Load() >= maxCallBytes {
		return
	}
	select {
	case in.calls <- c:
		in.bytes.Add(int64(c.size))
	default:
	}
}

// answer sends an answer. If it is lost, the request is repeated.
func (c *Config) answer(reply string, a queue.Answer) {
	_ = c.Bus.Publish(reply, "", queue.Marshal(a))
}

// gather returns the batch of calls for one round: first, and as many waiting calls as the limits on count and size
// allow. The starts of one message stay together. It never blocks.
func (in *inbox) gather(first *call) []*call {
	calls, size := first.appendTo(nil), first.size
	for reads := first.extraReads(); len(in.calls) > 0 && len(calls)+reads < roundCalls && size < roundBytes; {
		c := <-in.calls
		calls, size = c.appendTo(calls), size+c.size
		reads += c.extraReads()
	}
	in.bytes.Add(int64(-size))
	return calls
}

// extraReads returns how many records c may make its round read whose size its own does not bound.
func (c *call) extraReads() int {
	switch r := c.request.(type) {
	case *queue.Watch:
		return len(r.Add)
	case *queue.Exchange:
		return len(r.States)
	}
	return 0
}
