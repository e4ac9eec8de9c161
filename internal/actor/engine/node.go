package engine

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/alarm"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/transport"
)

// A Node holds the actors of one node, and the contexts that they and others have opened.
type Node struct {
	*driver.Host
	lifecycle

	Links     *LinkTable        // Its links with other nodes, and with itself.
	Slots     *SlotTable        // The runs that its actors do.
	EndReport *EndReport        // What Drain and Close return.
	Bus       transport.Bus     // Carries the links and the journal. Listen sets it.
	Registry  *discovery.Client // Package cluster sets it after Listen, when the node has joined.
	Leases    *lease.Client     // Holds the names of terms. It is set like Registry.
	Nurseries *nurseries.Node   // What its nurseries need to know of it.
	Topics    TopicSlot         // Empty until it uses a topic.
	// LacksHistory says that the cluster is in memory, where nothing stores failed calls. It is set before Listen.
	LacksHistory bool
	// IsCordoned says that the node starts no new entities.
	IsCordoned atomic.Bool
	// AwaitsTasks says that the program of a drained node still waits for its own tasks, which may need entities.
	AwaitsTasks atomic.Bool
	// lateAfter is how long an opening may be in transit before this node checks that its opener still waits.
	lateAfter time.Duration

	abort   context.CancelFunc      // Ends Host.Hard.
	stop    context.CancelCauseFunc // Ends Host.Closing.
	workers workers                 // Run the endpoints.
	tasks   sync.WaitGroup          // The goroutines that wait for canceled actors.
	alarms  alarm.Clock             // For the timers of its actors.

	killing  atomic.Int32 // Kill requests that are being handled; see maxKills.
	terms    *termTable   // The names that it holds.
	monitor  *monitor     // Says why actors have ended.
	declarer *declarer    // Sends the schedules of its actors.

	outbox          atomic.Value // An outbox. Metrics may be collected before it is set.
	waitingForNames atomic.Int32 // The calls of WaitFor.
	hasRecordedStop atomic.Bool  // An event says that its drain or close ends entities; see [Actor.RecordEnd].

	mu       sync.RWMutex               // Guards what follows. Nothing waits while holding it.
	actors   map[identity.UUID]*Actor   // Includes canceled actors until they have ended.
	guests   map[*Actor]struct{}        // Those of actors that SetGuest has marked.
	requests map[identity.UUID]*request // Work for clients that are not actors.
}

// New returns a node that is not connected yet.
func New(self identity.NodeID, cfg driver.Config) (*Node, error) {
	n := &Node{
		Host:      &driver.Host{ID: identity.ActorID{Name: self.Name, UUID: self.UUID, Node: self}, Cfg: cfg, Born: time.Now()},
		lateAfter: min(cfg.LinkTimeout/3, time.Second),
		actors:    make(map[identity.UUID]*Actor),
		guests:    make(map[*Actor]struct{}),
		requests:  make(map[identity.UUID]*request),
	}
	n.Links = newLinkTable(n.Host, &n.lifecycle, &n.workers.running, func() *discovery.Client { return n.Registry })
	n.Here = n.Links.here
	n.Slots = &SlotTable{node: n, lanes: make(map[laneKey]*lane), expected: make(map[callKey]*Slot), claimed: make(map[identity.UUID]*Slot)}
	n.EndReport = &EndReport{host: n.Host, life: &n.lifecycle}
	n.terms = &termTable{host: n.Host, life: &n.lifecycle, byID: make(map[identity.UUID]*Term)}
	n.Abandoned.Init(cfg.Logger, cfg.Heartbeat)
	var err error
	if n.Observer, err = observe.New(n.ID, cfg.Logger, cfg.TracerProvider, cfg.MaxSpan, cfg.MeterProvider, n.read); err != nil {
		return nil, err
	}
	n.Observer.Journal.Work = n
	n.Closing, n.stop = context.WithCancelCause(context.Background())
	n.Hard, n.abort = context.WithCancel(context.Background())
	n.EndLimits = shutdown.Limits{Hard: n.Hard.Done(), Grace: cfg.CancelGrace, More: cfg.Heartbeat}
	n.Nurseries = &nurseries.Node{EndLimits: &n.EndLimits, Abandoned: &n.Abandoned, Log: cfg.Logger, IsClosed: n.IsClosed}
	n.init(n.Closing)
	n.Nurseries.Draining = n.accepting.Done()
	n.monitor = newMonitor(n)
	return n, nil
}

// Listen subscribes the node on b, so that other nodes can reach it and query its journal.
func (n *Node) Listen(b transport.Bus, port transport.PortConfig) (err error) {
	n.Bus, n.Links.bus = b, b
	if n.Port, err = port.Listen(b, n.ID.UUID, &receiver{node: n}); err != nil {
		return err
	}
	// The journal calls these functions when it is asked about the node's current state.
	n.Observer.Journal.Direct, n.Observer.Journal.Requests = n.Port.Direct, n.runningRequests
	n.Observer.Journal.Callees = n.callees
	n.Observer.Journal.IsService = n.isUnlisted
	n.Observer.Journal.Callers = n.CallersOf
	n.Observer.Journal.Entity = n.liveEntity
	return n.Observer.Journal.Serve(b, port.Realm, n.describeRunning)
}

// Serve starts to watch the links and to publish the journal, until the node has closed.
func (n *Node) Serve() {
	n.service.Go(func() {
		n.Links.heartbeat(func(now time.Time) {
			n.monitor.ends.expire(now)
			n.ExpireCallers(now)
		})
	})
	n.service.Go(func() { n.Observer.Journal.Publish(n.Closing) })
}

// Disconnect undoes what Listen did, also if that failed half-way. That also ends the direct connections.
func (n *Node) Disconnect() error {
	n.Observer.Meter.Close()
	if n.Port == nil { // Listen has failed, or was not called.
		return nil
	}
	return n.Port.Close()
}

// Stop cancels the ctxs of a node whose start has failed with why. After Serve, call End instead.
func (n *Node) Stop(why error) { n.stop(why) }

// Abort ends all grace periods. Openers that wait for a canceled child fail at once.
func (n *Node) Abort() {
	n.abort()
	for _, s := range n.Links.allParents() {
		// An opener that has sent its cancel waits on a timer, which abort does not affect.
		if s.Asked() {
			s.Lose(fmt.Errorf("%w: node %v was told not to wait", fault.ErrClosed, n.ID))
		}
	}
}
