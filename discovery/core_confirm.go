package discovery

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Limits for confirming an eviction with other registrars (rule 13).
const (
	// maxVoters is the most registrars that one poll asks.
	maxVoters = 2
	// Evictions need confirmation from this number of registrars on. With only two, neither could tell which of
	// them is cut off.
	confirmFrom = 3
	// pollTimeout is how long a poll waits for votes.
	pollTimeout = 500 * time.Millisecond
)

// The votes of a registrar that was asked to probe an instance.
const (
	voteAlive   = 1
	voteDead    = 2
	voteAbstain = 3 // the registrar cannot tell
)

// A poll asks other registrars to confirm that an instance is dead.
type poll struct {
	round     uint64 // distinguishes its votes from late ones for an earlier poll
	deadline  time.Time
	pending   []string // registrars that have not voted yet
	deadVotes int
	vetoed    bool // a registrar has voted that the instance is alive
}

// startPoll asks other registrars to probe inst and vote. It does nothing if none is alive. The instance then stays
// suspect, and its next failed probe tries again.
func (c *core) startPoll(now time.Time, inst *instance) {
	id := inst.head.Node.UUID
	if asked := c.registrars.voters(id); len(asked) > 0 {
		c.rounds++
		inst.poll = &poll{round: c.rounds, deadline: now.Add(pollTimeout), pending: asked}
		// Has tells the voters that the lease has expired. An instance that is still seen is polled only then.
		for _, member := range asked {
			c.send(member, &message{Kind: kindVoteRequest, Node: id, Round: c.rounds, Has: !inst.presentSince.IsZero()})
		}
	}
}

// handleVoteRequest probes an instance for another registrar. It abstains at once if evictions are blocked here
// or too many probes are in flight.
func (c *core) handleVoteRequest(now time.Time, in input) {
	if c.evictionBlocked(now) != "" || c.probes >= maxProbes {
		c.send(in.via, &message{Kind: kindVote, Node: in.Node, Round: in.Round, State: voteAbstain})
		return
	}
	c.probes++
	// A probe needs only the uuid, so this registrar can vote on an instance that it does not know. It makes a single
	// try, because the asker waits only for pollTimeout.
	p := probe{node: identity.NodeID{UUID: in.Node}, tries: 1, hasFailed: true, asker: in.via, round: in.Round, leaseExpired: in.Has}
	if inst := c.instances[in.Node]; inst != nil {
		p.node, p.guestAddr = inst.head.Node, inst.guestAddr
	}
	c.addOutput(output{action: actProbe, probe: p})
}

// sendVote turns the result of a probe into a vote for the registrar that asked. If the instance answered, sendVote
// also merges the answer. The vote is "dead" only if this registrar could evict the instance itself (rules 11 and
// 12). In doubt, it abstains.
func (c *core) sendVote(now time.Time, res probeResult) {
	m := &message{Kind: kindVote, Node: res.node.UUID, Round: res.round, State: voteAbstain}
	switch inst := c.instances[res.node.UUID]; {
	case res.answer != nil:
		m.State, m.Update = voteAlive, res.answer
		c.merge(now, *res.answer, true)
	case res.seenBy != "" && !res.leaseExpired: // The instance is still seen, and its lease has not expired (rule 6).
		m.State = voteAlive
	// The asker may not have noticed that the network is poor (rule 16).
	case inst != nil && c.inGracePeriod(now, inst):
		m.State = voteAlive
	// The asker may have probed only after the broker dropped the instance, and so take a pause for a crash (rule 22).
	case inst != nil && !res.leaseExpired && c.mayBePaused(now, inst):
		m.State = voteAlive
	case res.dead && c.evictionBlocked(now) == "" && !c.isHeldBack(now, inst):
		m.State = voteDead
	}
	c.send(res.asker, m)
}

// handleVote records the vote of another registrar, and ends the poll after the last one. A vote that comes too
// late is not counted, but the instance's answer in it is still merged.
func (c *core) handleVote(now time.Time, in input) {
	inst := c.instances[in.Node]
	if inst == nil {
		return
	}
	// The voter has just heard the instance. That is second-hand evidence, so the instance stays suspect here.
	if in.State == voteAlive && in.Update != nil && in.Update.Head.Node == inst.head.Node {
		if c.merge(now, *in.Update, false) != nil {
			inst.lastSeen, inst.source = now, in.via
		}
	}
	t := inst.poll
	// Count only votes for the open poll, and only one from each registrar that was asked.
	isForOpenPoll := t != nil && now.Before(t.deadline) && t.round == in.Round
	if !isForOpenPoll || !slices.Contains(t.pending, in.via) {
		return
	}
	t.pending = slices.DeleteFunc(t.pending, func(member string) bool { return member == in.via })
	switch in.State {
	case voteAlive:
		t.vetoed = true
	case voteDead:
		t.deadVotes++
	}
	if len(t.pending) == 0 {
		c.finishPoll(now, inst)
	}
}

// finishPoll ends the poll about inst. The instance is evicted if at least one other registrar found it
// dead and none found it alive. Otherwise it stays suspect and is probed again.
func (c *core) finishPoll(now time.Time, inst *instance) {
	t := inst.poll
	inst.poll = nil
	if t.deadVotes > 0 && !t.vetoed {
		c.evictIfAllowed(now, inst)
	}
}
