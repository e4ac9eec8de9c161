package discovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// How long Close waits for a registrar to acknowledge the leave.
const (
	leaveWait  = 500 * time.Millisecond // for each try
	leaveTries = 2
)

// A ClientConfig configures a [Client]. Bus and Node are required.
type ClientConfig struct {
	// Bus connects to registrars and nodes. It stays open when the client closes.
	Bus Bus
	// Realm separates clusters that share a broker: 1 to 63 of a-z, 0-9 and hyphen. If empty, it is
	// "default".
	Realm string
	// Node identifies this instance of the node. Its UUID is new for each process start.
	Node identity.NodeID
	// Heartbeat is the interval of the node's heartbeats. It must be the same for the whole
	// cluster. If zero, it is 500 milliseconds.
	Heartbeat time.Duration
	// State keeps the node's epoch over restarts. If nil, the clock decides which instance of a node is
	// the newer one.
	State Store
	// Linked reports whether this node has a context with the actor, and has heard the actor's node within the
	// last few heartbeats. That proves that the actor is alive, and saves a probe. It proves nothing about other
	// actors on that node, because the notice of their end may have been lost. If nil, actors on other nodes are
	// always probed. Linked must not block.
	Linked func(actor identity.ActorID) bool
	// Logger gets evictions that the node had to refute. If nil, nothing is logged.
	Logger *slog.Logger
}

// withDefaults returns c with its defaults filled in, and the subjects of its realm. The error lists all invalid
// fields.
func (c ClientConfig) withDefaults() (ClientConfig, subjects, error) {
	if c.Heartbeat == 0 {
		c.Heartbeat = defaultHeartbeat
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := newSubjects(c.Realm)
	errs := []error{err, checkID(c.Node.Name, c.Node.UUID), checkHeartbeat(c.Heartbeat)}
	if c.Bus == nil {
		errs = append(errs, errors.New("no bus"))
	}
	return c, s, errors.Join(errs...)
}

// A Client connects one node to the registry. It is the only writer of the node's log, answers probes for the
// node's actors, and looks up other actors. It is safe for concurrent use.
type Client struct {
	cfg       ClientConfig
	subjects  subjects
	requester requester
	started   time.Time // time of Join; see isNew

	unsubscribe  []func()
	done         context.Context // canceled by Close; ends the background goroutines
	stop         context.CancelCauseFunc
	wg           sync.WaitGroup
	sendDeadline time.Time // when sendLoop starts to drop after Close; used only by sendLoop
	closeOnce    sync.Once
	closeErr     error
	admitted     chan struct{} // is signaled when a registrar has acknowledged, or the broker knows none
	logRefusal   sync.Once

	mu             sync.Mutex // guards all below
	closed         bool
	outbox         chan outMsg // in the order of the log; closed by Close
	head           head        // its Seq and Hash are unused: log.Stamp fills them in
	log            nodeLog     // the actors that registrars should have
	lastRegistered int64       // time of the last registration; each one gets a later time
	lastEndpoints  []string    // those of the last registration; the next one shares them if they are equal
	unsent         unsent      // operations that were written but not sent
	acks           ackTracker  // how much of the log each registrar has
	pacer          *pacer      // which registrar gets the next heartbeat
	waiters        []*waiter   // calls that wait for acknowledgments, sorted by seq
	abandoned      int         // number of waiters that have given up
	ackTimer       ackTimer    // when requestAck sends the head

	staysListed  func(actor identity.UUID) bool // set while draining; see DrainExcept
	incompatible error                          // set while a registrar refuses this node for its protocol
	guestAddr    string                         // the node's address in the ring, if that was full; see OpenRingPort

	snapshotsFor []string // subjects for which a snapshot of several parts is under way

	lookups lookups
}

// Join announces the node and starts its heartbeat. It returns when other processes can probe the node. It does
// not need a registrar, so registrars may start later.
func Join(ctx context.Context, cfg ClientConfig) (*Client, error) {
	cfg, s, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("join registry: %w", err)
	}
	epoch, err := nextEpoch(time.Now(), cfg.State)
	if err != nil {
		return nil, fmt.Errorf("join registry: %w", err)
	}
	c := &Client{
		cfg:       cfg,
		subjects:  s,
		requester: requester{Bus: cfg.Bus, Subjects: s},
		started:   time.Now(),
		head:      head{Node: cfg.Node, Epoch: epoch, Release: release.Version},
		log:       newNodeLog(),
		pacer:     newPacer(cfg.Node.UUID),
		admitted:  make(chan struct{}, 1),
		outbox:    make(chan outMsg, maxOutbox),
		lookups:   lookups{view: newView(cfg.Node), flights: make(map[string]*flight)},
	}
	c.done, c.stop = context.WithCancelCause(context.Background())
	for subject, handle := range map[string]func(subject, reply string, data []byte){
		s.Probe(cfg.Node.UUID): c.serve,
		s.Ack(cfg.Node.UUID):   c.handleAck,
		s.RollCall():           c.handleRollCall,
		s.Node():               c.handleNodeState,
	} {
		unsubscribe, err := cfg.Bus.Subscribe(subject, "", handle)
		if err != nil {
			c.unsubscribeAll()
			return nil, fmt.Errorf("join registry: %w", err)
		}
		c.unsubscribe = append(c.unsubscribe, unsubscribe)
	}
	if bus, ok := cfg.Bus.(restorer); ok {
		c.unsubscribe = append(c.unsubscribe, bus.OnRestore(c.handleReconnect), bus.OnRestore(c.announceReturn))
	}
	// After Flush, the broker knows the subscriptions, so a probe that follows the first head is not refused. Its
	// duration is also the first estimate of the round-trip time.
	begun := time.Now()
	if err := cfg.Bus.Flush(ctx); err != nil {
		c.unsubscribeAll()
		return nil, fmt.Errorf("join registry: %w", err)
	}
	c.requester.RecordRoundTrip(time.Since(begun))
	c.wg.Go(c.sendLoop)
	c.sendHead(s.Ack(cfg.Node.UUID)) // The answers show which registrars there are.
	c.wg.Go(c.heartbeat)
	c.wg.Go(c.refreshLoop)
	return c, nil
}

// unsubscribeAll ends the subscriptions that Join made. Those of cached names end in unsubscribeFrom.
func (c *Client) unsubscribeAll() {
	for _, unsubscribe := range c.unsubscribe {
		unsubscribe()
	}
}

// serve handles the messages on the node's probe subject. It answers probes and pulls, and refutes tombstones. It
// ignores a request whose reply subject this node may not publish on, because the broker would deny the answer.
func (c *Client) serve(_, reply string, data []byte) {
	m, err := decodeMessage(data)
	if reply != "" && !c.subjects.MayAnswer(reply, c.cfg.Node.UUID) {
		return // No registrar uses such a subject.
	}
	if err != nil {
		if answer := refusalFor(err); answer != nil && reply != "" {
			_ = c.cfg.Bus.Publish(reply, "", answer) // If it is lost, the next message gets the same answer.
		}
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch m.Kind {
	case kindProbe:
		// A draining node has an empty log, so it denies all its actors, and other nodes stop finding them.
		c.enqueue(reply, "", &message{Kind: kindAlive, Has: c.hasListed(m), Update: &update{Head: c.log.Stamp(c.head)}})
	case kindPull:
		c.enqueueSnapshot(reply)
	case kindTombstone:
		for _, ts := range m.Tombstones {
			// A tombstone for an older incarnation is refuted already, and one for a newer incarnation cannot be
			// genuine.
			if ts.Node == c.cfg.Node && ts.Inc == c.head.Inc && !ts.IsFinal() {
				c.head.Inc = ts.Inc + 1
				// Log: Registrars took this node for dead, and it is back. Look for a pause of the machine or its
				// network.
				c.cfg.Logger.Warn("eviction refuted", slog.String("by", ts.By), slog.String("reason", ts.Reason))
				c.enqueueHead(c.subjects.Ack(c.cfg.Node.UUID))
			}
		}
	case kindUpdate, kindLeave, kindAck, kindAlive, kindState, kindEvidence,
		kindQuery, kindAnswer, kindName, kindNode, kindVoteRequest, kindVote,
		kindBye, kindOffer, kindSuspects, kindIncompatible:
		// These kinds are not meant for this subject.
	}
}

// Close deregisters all actors of the node and stops the client. It waits up to a second for a
// registrar that confirms the leave. If none does, it returns an error, and the registrars will
// notice by themselves. Other methods that are waiting return [fault.ErrClosed]. Close may be
// called twice.
func (c *Client) Close(ctx context.Context) error {
	c.closeOnce.Do(func() {
		c.mu.Lock()
		c.closed = true
		c.lookups.end()
		close(c.outbox)
		leave := &message{Kind: kindLeave, Update: &update{Head: c.log.Stamp(c.head)}}
		c.mu.Unlock()
		c.stop(fault.ErrClosed)
		c.wg.Wait()
		c.unsubscribeFrom(c.lookups.forgetAll()...)
		c.unsubscribeAll() // From now on, probes of this node fail at once.
		// sendLoop has ended, so no update of the log follows the leave.
		subject := c.subjects.Log(c.cfg.Node.UUID.String())
		if _, err := c.requester.Request(ctx, subject, leave, leaveWait, leaveTries); err != nil {
			c.closeErr = fmt.Errorf("leave registry: %w", err)
		}
	})
	return c.closeErr
}

// nextEpoch returns and saves the epoch of an instance that starts now. The epoch is the time in milliseconds
// followed by 16 random bits. It is higher than the one saved in s, even if the clock was set back.
func nextEpoch(now time.Time, s Store) (uint64, error) {
	epoch := uint64(now.UnixMilli())<<16 | rand.Uint64N(1<<16)
	if s == nil {
		return epoch, nil
	}
	byClock := epoch
	text, err := s.Load()
	if err != nil {
		return 0, err
	}
	if text != nil {
		last, err := strconv.ParseUint(string(text), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("load state: %.32q is no epoch (remove it to let the clock decide)", text)
		}
		if last == math.MaxUint64 {
			return 0, errors.New("load state: no epoch is above the last one (remove it to let the clock decide)")
		}
		epoch = max(epoch, last+1)
	}
	err = s.Save([]byte(strconv.FormatUint(epoch, 10)))
	isFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	if isFull && epoch == byClock { // The clock orders the next start, too, as it does without a Store.
		return epoch, nil
	}
	return epoch, err
}
