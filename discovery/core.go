package discovery

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// A core is the state machine of a registrar, and makes all of its decisions. [core.Step] takes an input and
// returns the actions to perform. A core has no goroutine, clock, lock, randomness or I/O, and map order never
// affects its output. The same inputs at the same times therefore give the same outputs, which lets a simulation
// replay from its seed. A core is not safe for concurrent use.
type core struct {
	registry
	id          identity.UUID // new for each start of the registrar
	name        string
	subjects    subjects
	inboxPrefix string   // subject for requested snapshots, without the node's uuid
	logPrefix   string   // subject on which nodes publish their logs, without the node's uuid
	out         []output // outputs of the current step

	now          time.Time // time of the last step
	registrars   registrarSet
	lastTick     time.Time // a large gap to now shows that this process was paused
	busError     string    // why the bus is down; empty if it works
	health       int       // memberlist's health score; 0 is healthy
	listed       []string  // see tickInfo.listed
	isAlone      bool      // see tickInfo.alone
	started      time.Time
	pausedUntil  time.Time // probes are suspended until then, because the bus was down
	warmAt       time.Time // end of the warm-up, in which live nodes may not have been heard yet
	lastRollCall time.Time // when all nodes were last asked for a heartbeat
	draining     bool      // set by drain, and never reset
	probes       int       // number of probes in flight
	nextProbe    int       // index in list at which probeDue resumes after it has reached maxProbes
	rounds       uint64    // number of polls started so far

	// waiting holds the evict commands that wait for the result of a probe, by instance. It is not a field of
	// instance because the instance may leave before the result arrives.
	waiting map[identity.UUID][]*command

	// massFailure is set while too many instances fail at once. It delays evictions (rule 12).
	massFailure bool
	// live and failing are the counts of the last isMassFailure. The live instances include the failing ones.
	live, failing int
	// isCongested says that many instances of a large cluster were late at that count (rule 24).
	isCongested bool
	// hasPaced says that an instance was paced at that count (rule 23).
	hasPaced bool
	// limitedProbes counts the probes in flight to which that rule applies.
	limitedProbes int
	// soundTime is the total time in which evictions were not blocked (rule 11). It measures that delay.
	soundTime time.Duration

	// hasAdvisories says that brokers report closed connections. Otherwise only missing heartbeats show that a
	// process was killed, so this registrar needs all of them and takes no turns (rule 22).
	hasAdvisories   bool
	nodesPerStride  int // largeCluster, except in tests
	rotation        rotation
	newSuspects     []sighting // paced instances that have become suspect since the last tick
	severalFailedAt time.Time  // when more than massFailureMin instances were last failing
	incompleteUntil time.Time  // until then, paced instances may appear that have long been up

	hasSentGone bool            // all nodes were told of an instance's end since the last tick
	gone        []identity.UUID // further ends, which wait for the next tick (rule 19)

	postponed    []postponed           // queries that cannot be answered yet
	behind       map[identity.UUID]lag // instances whose replica is incomplete, or was at the last check
	swept        time.Time             // time of the last sweep
	pendingHeads []*instance           // instances whose newest head has not been gossiped yet
	stateCursor  int                   // position in list at which the next state exchange continues
	malformed    uint64                // number of messages that their sender was not allowed to send
}

// An input is one event for the core. Exactly one of message, probeResult, tick and command is set.
type input struct {
	*message
	subject string // subject on which the message arrived; empty if it did not use the bus
	reply   string // subject for the answer; empty if the sender wants none
	via     string // registrar that sent the message; empty if it did not arrive by gossip

	probeResult *probeResult
	tick        *tickInfo
	command     *command
}

// A tickInfo is the state of a registrar's connections. The core gets one five times per heartbeat.
type tickInfo struct {
	addr        string   // gossip address of this registrar
	busError    string   // why the bus is down; empty if it works
	alive       []Member // the other registrars that gossip reports as alive
	gone        []string // the names of servers that no longer count
	listed      []string // the names of all that count, if the list of servers is open
	alone       bool     // other registrars are configured, but none is alive
	health      int      // memberlist's health score; 0 is healthy
	answerLimit int      // bytes of actors that fit into an answer; 0 means maxAnswer
}

// An action is a kind of output.
type action uint8

const (
	actPublish   action = iota // publish the messages on a subject
	actSend                    // send the messages to one registrar
	actBroadcast               // gossip a message, replacing a queued one with the same key
	actProbe                   // probe an instance, and pass the result back as an input
	actEvent                   // pass the event to watchers
	actFinish                  // report the result of a command
)

// An output is one action that the core asks the registrar to perform. The action decides which fields are set.
type output struct {
	action   action
	to       string // subject, registrar or broadcast key
	reply    string
	messages []*message
	probe    probe
	event    Event
	command  *command
	result   EvictResult
	err      error
}

// newCore returns the core of a registrar that starts at now, in its warm-up. id and name are the registrar's, and
// beat is the interval of the nodes' heartbeats.
func newCore(now time.Time, id identity.UUID, name string, s subjects, beat time.Duration) *core {
	c := &core{
		registry: *newRegistry(beat), id: id, name: name, subjects: s, inboxPrefix: s.Inbox(id, ""), logPrefix: s.Log(""), now: now, started: now,
		waiting: make(map[identity.UUID][]*command),
		behind:  make(map[identity.UUID]lag),
	}
	c.registrars.self = knownRegistrar{Member: Member{Name: name, ID: id}, alive: true, firstSeen: now}
	c.nodesPerStride = largeCluster
	c.rotation.takesTurns = make(map[string]bool)
	c.warmUp(now)
	return c
}

// Step handles an input that occurred at now, and returns the actions to perform, in order. The next step reuses
// the slice. If the clock goes back, Step keeps using the latest time that it has seen.
func (c *core) Step(now time.Time, in input) []output {
	if c.out = c.out[:0]; cap(c.out) > maxSpare {
		c.out = nil
	}
	now = laterOf(c.now, now)
	c.now = now
	switch {
	case in.message != nil:
		c.handle(now, in)
	case in.probeResult != nil:
		c.handleProbeResult(now, *in.probeResult)
	case in.tick != nil:
		c.tick(now, in.tick)
	case in.command != nil:
		c.runCommand(now, in.command)
	}
	c.purgeDropped()
	c.flushEvents(now)
	return c.out
}

// maxSpare is the largest capacity at which a buffer is kept for reuse, so that a burst does not pin memory.
const maxSpare = 1024

func (c *core) addOutput(o output) { c.out = append(c.out, o) }

// publish sends messages over the bus. reply is the subject for an answer, or empty.
func (c *core) publish(subject, reply string, messages ...*message) {
	c.addOutput(output{action: actPublish, to: subject, reply: reply, messages: messages})
}

// send sends messages directly to the registrar whose id is member. They may be lost.
func (c *core) send(member string, messages ...*message) {
	c.addOutput(output{action: actSend, to: member, messages: messages})
}

// broadcast gossips m. It replaces a queued broadcast with the same prefix about the same node. The prefix is "h/"
// for a head and "o/" for a tombstone, so that neither replaces the other.
func (c *core) broadcast(prefix string, node identity.NodeID, m *message) {
	c.addOutput(output{action: actBroadcast, to: prefix + node.UUID.String(), messages: []*message{m}})
}

// tick records the state of the registrar's connections and does all periodic work.
func (c *core) tick(now time.Time, s *tickInfo) {
	c.countSoundTime(now)
	c.lastTick = now
	c.health = s.health
	c.busError = s.busError
	c.isAlone = s.alone
	c.answerLimit = cmp.Or(s.answerLimit, maxAnswer)
	c.registrars.self.Addr = s.addr
	c.registrars.update(now, s.alive)
	c.registrars.forgetDead(s.gone)
	if s.listed != nil {
		c.followList(s.listed)
	}
	c.updateRotation()
	c.sendSuspects()
	// No node can be heard now. Each tick extends the pause and the warm-up, so both count from the end of the
	// outage.
	if c.busError != "" {
		c.pauseProbes(now)
		c.warmUp(now)
	} else if now.Before(c.warmAt) {
		c.rollCall(now)
	}
	// A sweep visits all instances, so it runs once per heartbeat and not at every tick.
	if now.Sub(c.swept) >= c.beat {
		c.swept = now
		c.sweep(now)
	}
	c.flushGone()
	// Repeat pulls that got no answer, and end polls whose votes are overdue.
	for _, inst := range c.list {
		if inst.isBehind() {
			c.pull(now, inst)
		}
		if t := inst.poll; t != nil && !now.Before(t.deadline) {
			c.finishPoll(now, inst)
		}
	}
	c.isCatchingUp(now) // Called for its side effect: it forgets replicas that have caught up.
	c.gossipPendingHeads(now)
	c.isMassFailure(now) // Called for its side effect: it updates the counts that Status reports.
	c.answerPostponed(now)
	c.probeDue(now)
}

// flushEvents turns the registry's pending events into outputs. If actors may have appeared, it also retries the
// postponed queries.
func (c *core) flushEvents(now time.Time) {
	actorsAppeared := false
	for _, e := range c.events {
		c.addOutput(output{action: actEvent, event: e})
		if e.Type == EventActorRegistered || e.Type == EventNodeRestored || e.Type == EventReset {
			actorsAppeared = true
		}
		c.notifyNodes(e)
	}
	if c.events = c.events[:0]; cap(c.events) > maxSpare {
		c.events = nil
	}
	if actorsAppeared {
		c.answerPostponed(now)
	}
}

// degraded returns why answers may be stale or evictions are suspended, or zero if the registrar is healthy.
func (c *core) degraded(now time.Time) finding.Finding {
	why := c.evictionBlocker(now)
	if missing := c.registrars.missing(); why.Text != "" && missing != "" {
		why.Text += "; it misses " + missing
	}
	if why.Text == "" && c.massFailure {
		why = finding.Finding{Code: finding.MassFailure, Text: massFailureReason(c.failing, c.live)}
	}
	return why
}
