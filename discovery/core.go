package discovery

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A core is a registrar without its surroundings. It decides everything that a registrar decides:
// [core.Step] takes what happened and returns what to do. It has no goroutine, clock, lock,
// randomness or I/O, and the order of its maps influences no output. So the same inputs at the same
// times give the same outputs, and a simulation replays from its seed. It is not safe for
// concurrent use.
type core struct {
	registry
	id       identity.UUID // of this start of the registrar
	name     string
	subjects subjects
	inbox    string // subject of requested snapshots, without the node
	logs     string // subject where nodes write, without the node
	out      []output

	now      time.Time // of the last step
	roster   roster
	looked   time.Time // the last tick
	busError string    // empty: the bus works
	health   int       // of the gossip
	isAlone  bool      // see surroundings
	began    time.Time
	hold     time.Time // no node is judged before
	warm     time.Time // no actor is denied before
	called   time.Time // when all nodes were last asked for a heartbeat
	draining bool
	probes   int    // in flight
	next     int    // where in the list to continue, if not all could be probed
	rounds   uint64 // how often consent was asked for

	waiting map[identity.UUID][]*command // by run: commands that wait for the verdict on it; it may have left by then

	wave          bool // a mass failure: nobody is evicted
	live, falling int  // runs, when a mass failure was last looked for

	postponed []postponed           // queries that wait until they can be answered
	behind    map[identity.UUID]lag // runs of which something is missing, or was lately
	swept     time.Time
	unspread  []*run // whose heads have not been gossiped
	turn      int    // where in the list the next state begins
	malformed uint64
}

// An input is one thing that happened. Exactly one of message, verdict, tick and command is set.
type input struct {
	*message
	subject string // the subject on which it came; empty: it did not come over the bus
	reply   string // subject of the answer, if one is wanted
	via     string // the registrar that sent it; empty: it did not come by gossip

	verdict *verdict
	tick    *surroundings
	command *command
}

// surroundings are what a registrar sees when it looks around, five times per heartbeat.
type surroundings struct {
	addr   string   // of this registrar's gossip
	bus    string   // why it fails; empty: it works
	alive  []Member // other registrars, according to gossip
	alone  bool     // there should be others, and none was found
	health int      // of the gossip; 0 is good
	room   int      // bytes of actors that fit into an answer; 0: maxAnswer
}

// An act is a kind of output.
type act uint8

const (
	actPublish   act = iota // messages to the subject, with reply
	actSend                 // messages to the member
	actBroadcast            // a message to all members, in place of an earlier one with the same key
	actProbe                // a verdict must follow
	actEvent                // for watchers
	actFinish               // the command is done
)

// An output is one thing to do.
type output struct {
	act      act
	to       string // subject, member or key
	reply    string
	messages []*message
	probe    probe
	event    Event
	command  *command
	result   EvictResult
	err      error
}

func newCore(now time.Time, id identity.UUID, name string, s subjects, beat time.Duration) *core {
	c := &core{
		registry: *newRegistry(beat), id: id, name: name, subjects: s, inbox: s.inbox(id, ""), logs: s.log(""), now: now, began: now,
		waiting: make(map[identity.UUID][]*command),
		behind:  make(map[identity.UUID]lag),
	}
	c.roster.self = otherRegistrar{Member: Member{Name: name, ID: id}, alive: true, came: now}
	c.warmUp(now)
	return c
}

// Step handles what happened at now, and returns what to do, in order. The next step reuses the
// slice. If the clock goes back, time stands still.
func (c *core) Step(now time.Time, in input) []output {
	if c.out = c.out[:0]; cap(c.out) > maxSpare {
		c.out = nil
	}
	now = later(c.now, now)
	c.now = now
	switch {
	case in.message != nil:
		c.handle(now, in)
	case in.verdict != nil:
		c.judge(now, *in.verdict)
	case in.tick != nil:
		c.tick(now, in.tick)
	case in.command != nil:
		c.runCommand(now, in.command)
	}
	c.clear()
	c.tell(now)
	return c.out
}

// maxSpare is the capacity of buffers that are kept for the next step.
const maxSpare = 1024

func (c *core) do(o output) { c.out = append(c.out, o) }

func (c *core) publish(subject, reply string, messages ...*message) {
	c.do(output{act: actPublish, to: subject, reply: reply, messages: messages})
}

func (c *core) send(member string, messages ...*message) {
	c.do(output{act: actSend, to: member, messages: messages})
}

func (c *core) broadcast(prefix string, node identity.NodeID, m *message) {
	c.do(output{act: actBroadcast, to: prefix + node.UUID.String(), messages: []*message{m}})
}

// tick does what is due without a message.
func (c *core) tick(now time.Time, s *surroundings) {
	c.looked, c.health, c.busError, c.isAlone = now, s.health, s.bus, s.alone
	c.room = cmp.Or(s.room, maxAnswer)
	c.roster.self.Addr = s.addr
	c.roster.update(now, s.alive)
	if c.busError != "" {
		c.pause(now)
		c.warmUp(now)
	} else if now.Before(c.warm) {
		c.callRoll(now)
	}
	if now.Sub(c.swept) >= c.beat {
		c.swept = now
		c.sweep(now)
	}
	for _, o := range c.list {
		if o.isBehind() {
			c.pull(now, o)
		}
		if t := o.poll; t != nil && !now.Before(t.until) {
			c.countConsent(now, o)
		}
	}
	c.missesSomething(now) // Forgets the lags of runs that have caught up.
	c.spreadHeads(now)
	c.isMassFailure(now) // For the status.
	c.answerPostponed(now)
	c.probeDue(now)
}

// tell turns what happened in the registry into outputs.
func (c *core) tell(now time.Time) {
	someoneCame := false
	for _, e := range c.events {
		c.do(output{act: actEvent, event: e})
		someoneCame = someoneCame || e.Type == EventActorRegistered || e.Type == EventNodeRestored || e.Type == EventReset
		c.spreadNews(e)
	}
	if c.events = c.events[:0]; cap(c.events) > maxSpare {
		c.events = nil
	}
	if someoneCame {
		c.answerPostponed(now)
	}
}

// spreadNews tells nodes that lookups may have a new result: by name if e concerns one actor, and
// once if it concerns a whole run.
func (c *core) spreadNews(e Event) {
	state := uint8(0)
	switch e.Type {
	case EventNodeRestored:
		state = nodeBack
	case EventNodeSuspect:
		state = nodeSuspect
	case EventNodeEvicted, EventNodeLeft:
		state = nodeGone
	case EventActorRegistered, EventActorDeregistered, EventActorCanceled, EventActorEvicted:
		if !e.whole {
			c.publish(c.subjects.name(e.Actor.Name), "", &message{Kind: kindName, Name: e.Actor.Name})
		}
	case EventNodeUp, EventReset: // There are other events, for its actors or the run.
	}
	if state != 0 {
		c.publish(c.subjects.node(), "", &message{Kind: kindNode, Node: e.Node.UUID, State: state})
	}
}

// degraded returns why answers may be out of date, or why nobody is evicted.
func (c *core) degraded(now time.Time) string {
	why := c.gate(now)
	if missing := c.roster.missing(); why != "" && missing != "" {
		why += "; it misses " + missing
	}
	if why == "" && c.wave {
		why = massFailure(c.falling, c.live)
	}
	return why
}
