package discovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// How long a client waits for a registrar that hears its leave.
const (
	leaveWait  = 500 * time.Millisecond // of each try to say leave
	leaveTries = 2
)

// A ClientConfig configures a [Client]. Bus and Node are required.
type ClientConfig struct {
	// Bus connects to registrars and nodes. It stays open when the client closes.
	Bus Bus
	// Realm separates clusters that share a broker: 1 to 63 of a-z, 0-9 and hyphen. If empty, it is
	// "default".
	Realm string
	// Node identifies this run of the node. Its UUID is new for each process start.
	Node identity.NodeID
	// Heartbeat is the interval of the node's heartbeats. It must be the same for the whole
	// cluster. If zero, it is 500 milliseconds.
	Heartbeat time.Duration
	// State keeps the node's epoch over restarts. If nil, the clock decides which run of a node is
	// the newer one.
	State Store
	// Linked reports whether this node has a context with the actor and heard the actor's node
	// within the last heartbeats. That proves that this actor lives. It proves nothing about other
	// actors of that node, as news of their end may have been lost. If nil, nothing is proved in
	// this way. It must not block.
	Linked func(actor identity.ActorID) bool
	// Logger gets evictions that the node had to refute. If nil, nothing is logged.
	Logger *slog.Logger
}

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

// A Client is a node's part in the registry. Only it writes to the node's log, and it answers
// questions about the node's actors. All methods may be called at the same time.
type Client struct {
	cfg      ClientConfig
	subjects subjects
	line     line
	began    time.Time

	unsubscribe []func()
	done        context.Context // Of the heartbeat; Close ends it.
	stop        context.CancelCauseFunc
	wg          sync.WaitGroup
	late        time.Time // used by deliver: when it drops the rest; zero: the client is open
	closeOnce   sync.Once
	closeErr    error

	mu       sync.Mutex // guards all below
	closed   bool
	posts    chan post // in the order of the log; closed by Close
	head     head      // without the log's part; while it is Draining, the log stays empty
	log      nodeLog
	last     int64     // when the last actor registered: no two are equal
	unsent   unsent    // operations that were written but not sent
	copies   copies    // that registrars have of the log
	waiters  []*waiter // wait for copies to grow; sorted by seq
	gone     int       // how many of the waiters have given up
	reminded time.Time // when registrars were last asked for an ack
	foreign  error     // a registrar cannot read what this client writes; nil: none has said so

	lookups lookups
}

// Join announces the node and starts its heartbeat. It returns when others can probe the node. It
// needs no registrar: they may start later.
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
		cfg:      cfg,
		subjects: s,
		line:     line{Bus: cfg.Bus, subjects: s},
		began:    time.Now(),
		head:     head{Node: cfg.Node, Epoch: epoch},
		log:      newNodeLog(),
		posts:    make(chan post, maxPosts),
		lookups:  lookups{view: newView(), flights: make(map[string]*flight)},
	}
	c.done, c.stop = context.WithCancelCause(context.Background())
	for subject, handle := range map[string]func(subject, reply string, data []byte){
		s.probe(cfg.Node.UUID): c.serve,
		s.ack(cfg.Node.UUID):   c.takeAck,
		s.roll():               c.answerRoll,
		s.node():               c.takeNodeNews,
	} {
		unsubscribe, err := cfg.Bus.Subscribe(subject, "", handle)
		if err != nil {
			c.unsubscribeAll()
			return nil, fmt.Errorf("join registry: %w", err)
		}
		c.unsubscribe = append(c.unsubscribe, unsubscribe)
	}
	if bus, ok := cfg.Bus.(restorer); ok {
		c.unsubscribe = append(c.unsubscribe, bus.OnRestore(c.restored))
	}
	begun := time.Now()
	if err := cfg.Bus.Flush(ctx); err != nil {
		c.unsubscribeAll()
		return nil, fmt.Errorf("join registry: %w", err)
	}
	c.line.took(time.Since(begun))
	c.wg.Go(c.deliver)
	c.sendHead(s.ack(cfg.Node.UUID)) // The answers show which registrars there are.
	c.wg.Go(c.heartbeat)
	c.wg.Go(c.tend)
	return c, nil
}

func (c *Client) unsubscribeAll() {
	for _, unsubscribe := range c.unsubscribe {
		unsubscribe()
	}
}

func (c *Client) heartbeat() {
	ticker := time.NewTicker(c.cfg.Heartbeat)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			c.sendHead("")
		case <-c.done.Done():
			return
		}
	}
}

// sendHead publishes how far the log has come. Registrars that have all of it answer on reply,
// unless that is empty. The others ask for what they miss.
func (c *Client) sendHead(reply string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.postHead(reply)
}

// answerRoll sends a heartbeat to a registrar that does not know yet which nodes live.
func (c *Client) answerRoll(_, _ string, _ []byte) { c.sendHead(c.subjects.ack(c.cfg.Node.UUID)) }

// serve answers probes and pulls, and refutes obits.
func (c *Client) serve(_, reply string, data []byte) {
	m, err := decode(data)
	if reply != "" && !c.subjects.mayAnswer(reply, c.cfg.Node.UUID) {
		return // No registrar uses such a subject.
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		if answer := foreign(err); answer != nil {
			c.post(reply, "", answer)
		}
		return
	}
	switch m.Kind {
	case kindProbe:
		_, has := c.log.entries[m.Actor]
		c.post(reply, "", &message{Kind: kindAlive, Has: has, Update: &update{Head: c.log.mark(c.head)}})
	case kindPull:
		c.post(reply, c.subjects.ack(c.cfg.Node.UUID), updates(c.log.snapshot(c.head, fitting(partSize, c.cfg.Bus)))...)
	case kindObit:
		for _, ob := range m.Obits {
			if ob.Node == c.cfg.Node && ob.Inc == c.head.Inc && !ob.isFinal() { // Registrars know no higher incarnation.
				c.head.Inc = ob.Inc + 1
				c.cfg.Logger.Warn("eviction refuted", slog.String("by", ob.By), slog.String("reason", ob.Reason))
				c.postHead(c.subjects.ack(c.cfg.Node.UUID))
			}
		}
	case kindUpdate, kindLeave, kindAck, kindAlive, kindState, kindEvidence, kindQuery, kindAnswer, kindName, kindNode,
		kindAsk, kindOpinion, kindBye, kindForeign: // For others.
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
		close(c.posts)
		leave := &message{Kind: kindLeave, Update: &update{Head: c.log.mark(c.head)}}
		c.mu.Unlock()
		c.stop(fault.ErrClosed)
		c.wg.Wait()
		c.unsubscribeFrom(c.lookups.forgetAll()...)
		c.unsubscribeAll() // From now on, questions about our actors fail at once.
		subject := c.subjects.log(c.cfg.Node.UUID.String())
		if _, err := c.line.request(ctx, subject, leave, leaveWait, leaveTries); err != nil {
			c.closeErr = fmt.Errorf("leave registry: %w", err)
		}
	})
	return c.closeErr
}
