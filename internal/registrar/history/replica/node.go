package replica

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of Raft.
const (
	tickEvery      = 100 * time.Millisecond
	heartbeatTicks = 2
	electionTicks  = 12              // A follower stands after one to two times as many without a leader.
	stalledTicks   = 30              // A leader hands over if its disk is behind those of a majority for so long.
	heardFor       = 5 * time.Second // How long a silent member counts for L2. It is well below foundAfter.
)

var (
	errNoLeader = errors.New("the registrars have no leader, or have just changed it")
	errUnfit    = errors.New("the file does not fit the log of its group")
)

// A node is a running member. After any failure it stops, and the next one starts from the file, as after a crash.
type node struct {
	s        *Store
	file     identity.UUID
	life     context.Context // Its cause says why the node has stopped.
	stop     context.CancelCauseFunc
	running  sync.WaitGroup
	ticker   *time.Ticker
	progress broadcast // An entry was applied.

	stepsDown atomic.Bool // See [Store.StepDown].

	mu sync.Mutex // Guards what follows.
	nodeState
	saver
	raft          *raft.RawNode
	log           memoryLog
	endEpoch      context.CancelCauseFunc
	endLeaderTerm context.CancelCauseFunc // Ends the last leader term.
	results       map[uint64]chan uint64  // Each gets the index for a command or a read.
	own           proposal                // The dispatcher's latest commit, until it is applied.
	lastHeard     map[uint64]time.Time    // When members have last sent something.
	votersNeeded  int                     // How many voters a leader must hear.
	ledTerm       uint64                  // The last Raft term that it has led.
	quietTicks    int                     // Ticks since the last heartbeat, or change of the leader.
	stalled       int                     // Ticks for which a committed entry has waited for the disk.
	isFresh       bool                    // It has neither campaigned nor had a leader since its start.
	isOutdated    bool                    // As of the last poll.
}

// A proposal is a command with its encoding, by which the leader knows it again in the log, and need not decode it.
type proposal struct {
	command *store.Command
	data    []byte
}

// A nodeState is a node at one moment.
type nodeState struct {
	store.LogState
	leader   uint64
	epoch    context.Context // Ends when the leader or the Raft term changes.
	snapshot *raftpb.Message // The node takes it when the file has a copy of the leader's. It may be nil.
}

func (s nodeState) leads() bool { return s.leader == s.Member }

// startNode starts a Raft node from the saved log l. The only member of a group elects itself at once, without waiting
// for a timeout.
func (s *Store) startNode(l store.Log) *node {
	n := &node{s: s, file: l.File, saver: newSaver(l), results: make(map[uint64]chan uint64), lastHeard: make(map[uint64]time.Time)}
	n.LogState = l.LogState
	// Until it has seen a leader, the node may start one election without waiting for a timeout.
	n.isFresh = true
	n.votersNeeded = s.cfg.Group().votersNeeded()
	n.life, n.stop = context.WithCancelCause(s.life)
	// The epoch is canceled and replaced whenever the leader or the Raft term changes.
	n.epoch, n.endEpoch = context.WithCancelCause(n.life)
	// endLeaderTerm takes away this registrar's right to run the queue. It has nothing to do until Lead grants that
	// right.
	n.endLeaderTerm = func(error) {}
	n.ticker = time.NewTicker(tickEvery)
	n.withRaft(func() {
		n.loadLog(l.Entries)
		var err error
		n.raft, err = raft.NewRawNode(&raft.Config{
			ID: l.Member, Storage: n.log, Applied: l.Applied, ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks,
			MaxSizePerMsg: maxBytes, MaxInflightMsgs: 256, MaxInflightBytes: 4 * maxBytes, MaxUncommittedEntriesSize: maxMessage,
			AsyncStorageWrites: true, CheckQuorum: true, PreVote: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
			Logger: &raft.DefaultLogger{Logger: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)},
		})
		// withRaft recovers the panic and stops the node. This registrar must then join the group as a new member.
		panicIfUnfit(err)
	})
	n.running.Go(n.keepSaving)
	n.running.Go(n.keepTicking)
	if n.state().IsAlone() {
		n.withRaft(n.campaign)
	}
	return n
}

// close stops n, and waits for its goroutines. n may be nil. Calls that still wait on n fail with errNoLeader.
func (n *node) close() {
	if n != nil {
		n.stop(errNoLeader)
		n.running.Wait()
	}
}

func (n *node) state() nodeState {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.nodeState
}

// withRaft calls f with n.mu held, and then processes all output of Raft. It does nothing once n is stopped. If the
// history file was replaced, n stops, because the Raft state belonged to the old file. A panic in f or Raft also stops
// n, and this registrar must then join the group as a new member.
func (n *node) withRaft(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	defer func() {
		if why := recover(); why != nil { // Raft panics if the file lacks entries that it once had.
			n.stop(fmt.Errorf("%w: %v", errUnfit, why))
		}
	}()
	if n.s.file.File() != n.file {
		n.stop(store.ErrOtherFile)
	}
	if n.life.Err() != nil {
		return
	}
	f()
	for n.raft.HasReady() {
		n.handle(n.raft.Ready())
	}
}

// panicIfUnfit panics with err unless it is nil. An error means that the file contradicts the Raft log. [node.withRaft]
// recovers the panic, and stops the node.
func panicIfUnfit(err error) {
	if err != nil {
		panic(err)
	}
}

// handle processes one batch of Raft's output: it appends to the log, applies entries, sends messages and answers
// reads. A new leader or Raft term replaces the context n.epoch, which fails the calls that relied on the old one. n.mu
// is held.
func (n *node) handle(ready raft.Ready) {
	if status := n.raft.BasicStatus(); status.Lead != n.leader || status.GetTerm() != n.Term {
		// quietTicks counts how long the leader has sent no heartbeat.
		n.leader, n.quietTicks = status.Lead, 0
		if n.leads() {
			n.ledTerm = status.GetTerm()
		}
		// Once a leader is known (non-zero), the node may no longer start an election without a timeout.
		n.isFresh = n.isFresh && n.leader == 0
		n.endEpoch(errNoLeader)
		n.epoch, n.endEpoch = context.WithCancelCause(n.life)
		n.s.changed.send()
	}
	for _, m := range ready.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			n.appendLog(m, ready.MustSync)
		case raft.LocalApplyThread:
			for _, e := range m.GetEntries() {
				n.apply(e)
			}
			n.send(m.GetResponses()...)
		default:
			n.send(m)
		}
	}
	// RequestCtx has the id of the call that waits for this read index. That call may have given up.
	for _, read := range ready.ReadStates {
		chans.TrySend(n.results[binary.BigEndian.Uint64(read.RequestCtx)], read.Index)
	}
}

// send delivers messages of Raft, also those to n itself. n.mu is held.
func (n *node) send(messages ...*raftpb.Message) {
	for _, m := range messages {
		if m.GetTo() == n.Member {
			// Step fails only for responses from a member that was removed, which no longer matter.
			_ = n.raft.Step(m)
			continue
		}
		data, err := proto.Marshal(m)
		// withRaft recovers the panic, and stops the node.
		panicIfUnfit(err)
		// Home tells the peer where this member acknowledges large messages.
		out := message{Raft: data, Home: addressOf(n.Member)}
		// By the position, the link keeps appends in order, and drops repeats of those still queued.
		if m.GetType() == raftpb.MsgApp {
			out.position = logPosition{m.GetTerm(), m.GetIndex()}
		}
		n.s.link.send(addressOf(m.GetTo()), out)
		// A snapshot only tells the member to copy the leader's history file. Reporting a failure makes Raft repeat it
		// until that is done.
		if m.GetType() == raftpb.MsgSnap {
			n.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)
		}
	}
}

// receive passes a message of another member to Raft. A snapshot message only tells this member to copy the leader's
// history file, so it waits in n.snapshot until that is done. Meanwhile, only heartbeats and requests for votes get
// through: they add nothing to the log, and the group may need this member's answers to keep or elect a leader.
func (n *node) receive(data []byte) {
	m := new(raftpb.Message)
	if proto.Unmarshal(data, m) != nil {
		return
	}
	n.withRaft(func() {
		n.lastHeard[m.GetFrom()] = time.Now()
		if m.GetType() == raftpb.MsgHeartbeat {
			// The leader is alive, so restart the count after which this member assumes that there is no leader.
			n.quietTicks = 0
		}
		switch kind := m.GetType(); {
		case kind == raftpb.MsgApp && n.hasDivergedFrom(m):
			n.stop(fmt.Errorf("%w: it has commits that the leader lacks", errUnfit))
			return
		// Only a snapshot beyond the commit index needs a copy.
		case n.snapshot == nil && kind == raftpb.MsgSnap && m.GetSnapshot().GetMetadata().GetIndex() > n.Commit:
			// Entries that are applied later could bring back what the copy removes. So until all are applied, the
			// snapshot is dropped, and the leader repeats it. The signal wakes the goroutine that copies.
			if n.Applied == n.Commit {
				n.snapshot = m
				n.s.changed.send()
			}
			return
		case n.snapshot != nil && kind == raftpb.MsgHeartbeat:
			// Nothing may be applied during the copy, which would remove entries that are newer than its source.
			m.Commit = nil
		case n.snapshot != nil && kind != raftpb.MsgPreVote && kind != raftpb.MsgVote:
			return
		}
		// Step refuses responses from removed members, which no longer matter.
		_ = n.raft.Step(m)
	})
}

// apply applies a committed entry: a change of the members, or a command, whose entries become visible to readers now
// and are written later. If entries that are imported from a file outside the group change the queue, the dispatcher is
// made to start over and read it again. n.mu is held.
func (n *node) apply(e *raftpb.Entry) {
	// A new leader can serve once it applies an entry of its own term, so wake those who wait for that.
	if e.GetTerm() != n.AppliedTerm {
		n.s.changed.send()
	}
	n.Applied, n.AppliedTerm = e.GetIndex(), e.GetTerm()
	n.unsavedBytes += len(e.GetData())
	// The disk is making progress, so restart the count of ticks after which a leader with a stalled disk hands over.
	// If no further entry follows, the idle timer saves the applied ones.
	n.stalled = 0
	n.idle.Reset(idleAfter)
	// Wake those who wait for a certain entry to be applied.
	n.progress.send()
	if e.GetType() == raftpb.EntryConfChange {
		change := new(raftpb.ConfChange)
		panicIfUnfit(proto.Unmarshal(e.GetData(), change))
		n.raft.ApplyConfChange(change)
		n.Roster = rosterAfter(n.Roster, change)
		// Until logOnlyUntil, saves may write just the log. The next one must also write the applied state, because the
		// members are read from the file while no node runs.
		n.logOnlyUntil = time.Time{}
		// The only member of a group sends no heartbeats and so ticks slowly, but it may no longer be alone.
		n.ticker.Reset(tickEvery)
		n.s.changed.send()
		return
	}
	// Raft appends an empty entry at the start of each term.
	if len(e.GetData()) == 0 {
		return
	}
	c := n.decode(e.GetData())
	entries := c.Entries
	if c.IsImport && slices.ContainsFunc(entries, n.s.changesQueue) {
		n.endLeaderTerm(errImported)
	}
	n.stage(entries, e.GetTerm(), c.IsImport)
	// Idempotency keys count toward their quota only once they are in the file. So near that quota, the next save must
	// write the applied entries too.
	if slices.ContainsFunc(entries, (*store.Entry).HasKey) && n.s.file.IsShortOfKeyRoom() {
		n.logOnlyUntil = time.Time{}
	}
	// Wake the caller that proposed the command, if it waits on this node.
	chans.TrySend(n.results[c.ID], e.GetIndex())
}

// decode returns the command in an entry of the log. n.mu is held.
func (n *node) decode(data []byte) *store.Command {
	if own := n.own; bytes.Equal(data, own.data) {
		n.own = proposal{}
		return own.command
	}
	c := new(store.Command)
	panicIfUnfit(store.Unmarshal(data, c))
	// Another process may have encoded the command, so drop nil and malformed entries.
	c.Entries = store.Valid(c.Entries)
	return c
}

// keepTicking gives Raft its messages and its time, until n stops.
func (n *node) keepTicking() {
	defer n.ticker.Stop()
	unsubscribe, err := n.s.link.listen(addressOf(n.state().Member), n.receive)
	if err != nil {
		n.stop(err)
		return
	}
	defer unsubscribe()
	for {
		if _, err := receive(n.life, n.ticker.C); err != nil {
			return
		}
		n.withRaft(n.tick)
	}
}

// tick advances the clock of Raft. It also forgets a silent leader, hands over if the disk has stalled, and stops this
// registrar from running the queue unless n is an up-to-date leader that hears a majority. A lone member has no
// heartbeats to send, so it ticks more slowly. n.mu is held.
func (n *node) tick() {
	// Without a leader, the clock stops during a save. Otherwise elections would time out while votes wait for a slow
	// disk.
	if n.leader != 0 || !n.isSaving {
		n.raft.Tick()
	}
	// Each heartbeat resets quietTicks. A voter starts an election within twice electionTicks. A member without a vote
	// never does, so it would otherwise keep a dead leader forever.
	if n.quietTicks++; n.quietTicks == 2*electionTicks {
		_ = n.raft.ForgetLeader() // It never fails, and a leader ignores it.
	}
	// Committed entries are applied only once they are on the local disk, so this disk lags behind the majority.
	if n.Applied < n.Commit {
		if n.stalled++; n.stalled%stalledTicks == 0 {
			n.transferLeadership()
		}
	}
	if n.stepsDown.Swap(false) {
		n.transferLeadership()
	}
	if !n.serves() {
		n.endLeaderTerm(errNoLeader)
	} else if n.IsAlone() {
		n.ticker.Reset(pollEvery)
	}
}

// serves reports whether n leads, has all that earlier leaders have committed, and has recently heard from enough
// voters. Enough means a majority of the registrars that the cluster should have, even if fewer have joined the Raft
// group. n.mu is held.
func (n *node) serves() bool {
	voters := 0
	for _, m := range n.Members {
		if m.IsVoter && (m.ID == n.Member || time.Since(n.lastHeard[m.ID]) < heardFor) {
			voters++
		}
	}
	// An applied entry of the current term implies all earlier ones. isOutdated says that another registrar has the
	// history of a Raft group that was founded after this one, and that this history is not imported yet. That group
	// may have started runs that still wait here.
	hasAllCommits := n.AppliedTerm == n.Term && !n.isOutdated
	return n.leads() && hasAllCommits && voters >= n.votersNeeded
}

// campaign starts an election at once if n is fresh: it neither campaigned nor saw a leader since its start. Later
// elections wait for Raft's timeout. n.mu is held.
func (n *node) campaign() {
	if n.isFresh {
		_ = n.raft.Campaign() // If it fails, the ticks begin the next one.
	}
	n.isFresh = false
}

// commit proposes c, and waits until it is applied. If c is nil, commit only confirms with a majority that n still
// leads, and waits for all earlier commits. epoch is a context that ends when the leader or the term changes, which
// fails the call. A command that followers could not receive or decode is refused.
func (n *node) commit(ctx, epoch context.Context, c *store.Command) error {
	ctx, stop := withEpoch(ctx, epoch)
	defer stop()
	id, result := rand.Uint64(), make(chan uint64, 1)
	var data []byte
	if c != nil {
		c.ID = id
		// Followers drop messages above maxMessage, and a message has more than this command.
		if data = store.Marshal(c); len(data) > maxMessage/2 || len(c.Entries) > store.MaxEntries {
			return fmt.Errorf("a commit of %d entries with %d bytes is too large", len(c.Entries), len(data))
		}
	}
	// This error remains if the node is stopped, the epoch is over, or n is not a leader that hears enough voters.
	err := errNoLeader
	n.withRaft(func() {
		n.results[id] = result
		if epoch.Err() != nil {
			return
		}
		switch {
		// A registrar hands its existing history to the group before it becomes a member, so such imports must work
		// while the group still has too few voters.
		case c != nil && (n.serves() || c.IsImport):
			if c == n.own.command {
				n.own.data = data
			}
			err = n.raft.Propose(data)
		case n.serves():
			err = nil
			n.raft.ReadIndex(binary.BigEndian.AppendUint64(nil, id))
		}
	})
	defer n.withRaft(func() { delete(n.results, id) })
	if err != nil {
		return err
	}
	// result gets the log index of the applied command, or the commit index that the majority confirmed.
	index, err := receive(ctx, result)
	if err != nil {
		return err
	}
	return cmp.Or(n.awaitApplied(ctx, index), context.Cause(epoch))
}

// withEpoch returns a child of ctx that also ends when epoch does, with the same cause. The caller must call stop.
func withEpoch(ctx, epoch context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	release := context.AfterFunc(epoch, func() { cancel(context.Cause(epoch)) })
	return ctx, func() {
		release()
		cancel(nil)
	}
}

// awaitApplied waits until the log is applied up to index, or ctx is done.
func (n *node) awaitApplied(ctx context.Context, index uint64) error {
	// The channel closes when another entry is applied. Taking it before each check ensures that none is missed.
	for progress := n.progress.next(); n.state().Applied < index; progress = n.progress.next() {
		if _, err := receive(ctx, progress); err != nil {
			return err
		}
	}
	return nil
}
