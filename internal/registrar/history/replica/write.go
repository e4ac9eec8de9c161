package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/history/outbox"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits and intervals of writing.
const (
	maxWaiting = 12 << 20  // Bytes of entries in an outbox. Further ones are refused.
	maxBytes   = 512 << 10 // Of the entries in one message, unless the last one has more.
	// gatherTime is how long entries wait for others at the leader, unless somebody waits for them. Nodes send theirs to
	// all registrars. So a follower waits three times as long, and then mostly finds them in its file.
	gatherTime     = 50 * time.Millisecond
	retryPause     = 100 * time.Millisecond
	forwardTimeout = 3 * time.Second // For three round trips, since the leader first ends the round that it is in.
	// electionWait is how long reads and writes wait for an election. If there is still no leader, they fail at once.
	electionWait = 3 * time.Second
)

// isFileCurrent reports whether the file is current after a round that has ended with err.
func isFileCurrent(err error) bool {
	return err == nil || errors.Is(err, store.ErrNotSaved)
}

// A sender has entries on their way to the log. Events and failed calls have one of their own, so that they hold up
// nothing else.
type sender struct {
	*outbox.Box

	mu sync.Mutex // Guards health.
	health
}

// health says how the rounds of a sender have gone.
type health struct {
	failure   error     // Of the last one.
	since     time.Time // When they last began or ceased to fail.
	hasServed bool      // One has succeeded.
}

// isDown reports whether rounds have failed for longer than an election takes.
func (h health) isDown() bool {
	return !isFileCurrent(h.failure) && time.Since(h.since) >= electionWait
}

func newSender() *sender {
	return &sender{Box: outbox.New(maxWaiting), health: health{failure: errNoLeader, since: time.Now()}}
}

func (o *sender) state() health {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.health
}

// round flushes the outbox once, records the result, and passes it to the callers that were waiting when the round
// began.
func (o *sender) round(flush func(*sender, []*store.Entry) error) error {
	entries, finish := o.Round()
	err := flush(o, entries)
	o.mu.Lock()
	// since is when the current outage began, or the last one ended. isFileCurrent means that there is no outage: the
	// flush succeeded, or a lone registrar with a failing disk has the entries in memory.
	if isFileCurrent(err) != isFileCurrent(o.failure) {
		o.since = time.Now()
	}
	o.failure = err
	// hasServed records whether any flush has ever succeeded.
	o.hasServed = o.hasServed || err == nil
	o.mu.Unlock()
	// An outage counts as down only after the time that an election takes. Until then, callers wait for a later round.
	if isFileCurrent(err) || o.state().isDown() {
		finish(err)
	}
	return err
}

// deliver flushes the outbox o until the store closes, and retries after failures. Unless entries are urgent, they wait
// briefly to share a commit. A follower waits longer: the leader gets the same events from the nodes, and usually
// commits them first.
func (s *Store) deliver(o *sender) {
	for s.life.Err() == nil {
		// A change of leader or members during the round cuts the pause before the retry short.
		change := s.changed.next()
		// isFileCurrent accepts a success, and also that a lone registrar with a failing disk has the entries in
		// memory.
		if !isFileCurrent(o.round(s.flush)) {
			pause(s.life, retryPause, change)
			continue
		}
		// Wait for new entries. This fails only if the store closes, which ends the loop.
		_, _ = receive(s.life, o.Wake)
		if s.leads() {
			pause(s.life, gatherTime, o.Urgent)
		} else {
			pause(s.life, 3*gatherTime, o.Urgent)
		}
	}
}

func (s *Store) leads() bool {
	n := s.runningNode()
	return n != nil && n.state().leads()
}

// flush commits through Raft those of entries that this registrar's history file lacks, in chunks, and removes all from
// o, where they waited to be sent. It contacts the leader even without entries, so after a success the file has all
// that was committed before the call.
func (s *Store) flush(o *sender, entries []*store.Entry) error {
	n := s.runningNode()
	switch {
	// The only registrar's disk is failing. s.file keeps the entries in memory and writes them when it can. Work can go
	// on meanwhile, unless it has an idempotency key, which must be saved to prevent a second run.
	case s.file.Failure() != nil && s.isAlone():
		s.file.Put(entries)
		o.Remove(entries)
		return store.ErrNotSaved
	// No Raft node runs, or it knows no leader.
	case n == nil || n.state().leader == 0:
		return s.unavailable()
	}
	for {
		var news []*store.Entry
		taken := 0
		for size := 0; taken < len(entries) && size < maxBytes; taken++ {
			if e := entries[taken]; !s.file.Has(e.ID(), e.Version()) {
				news = append(news, e)
				size += e.Size()
			}
		}
		if s.submit(s.life, n, store.Command{Entries: news}) != nil {
			return s.unavailable()
		}
		o.Remove(entries[:taken])
		if entries = entries[taken:]; len(entries) == 0 {
			return nil
		}
	}
}

// isAlone reports whether no other registrar shares the history, so that entries may bypass the log. An unreadable file
// does not count, because it may list other members.
func (s *Store) isAlone() bool {
	state := s.nodeState()
	hasNoPeers := state.IsAlone() || state.Generation == 0
	return s.cfg.Group().votersNeeded() == 1 && hasNoPeers && !s.file.Status().IsUnreadable
}

// submit commits c, through the leader if n is a follower, and waits until n applies it. Without entries, it only waits
// for earlier commits, and writes nothing.
func (s *Store) submit(ctx context.Context, n *node, c store.Command) error {
	state := n.state()
	switch {
	case state.leads() && len(c.Entries) == 0:
		return n.commit(ctx, state.epoch, nil)
	case state.leads():
		return n.commit(ctx, state.epoch, &c)
	}
	// Stop waiting when the leader or the Raft term changes, which cancels the context state.epoch.
	ctx, stop := withEpoch(ctx, state.epoch)
	defer stop()
	ctx, cancel := s.link.withTimeout(ctx, forwardTimeout)
	defer cancel()
	a, err := s.link.ask(ctx, addressOf(state.leader), question{Member: state.leader, Commit: &c})
	if err != nil {
		return err
	}
	// The leader answers with its position in the log. Local reads see the commit once n has reached that position.
	return n.awaitApplied(ctx, a.Applied)
}

// senderFor returns the outbox for entries, which are all of the same sort as the first. Events, failed calls and the
// saved output of attempts have their own, so that a flood of them does not delay the records of runs.
func (s *Store) senderFor(entries []*store.Entry) *sender {
	if len(entries) == 0 {
		return s.records
	}
	e := entries[0]
	isOfAttempt := e.Note != nil && e.Note.Kind == store.NoteAttempt
	isInformative := e.Event != nil || e.IsCall() || e.IsSummary()
	if isInformative || isOfAttempt {
		return s.events
	}
	return s.records
}

// Put adds entries without waiting. Unless done is nil, it is called with nil once they are committed, or with an
// error. It must not block, and may never be called if the store closes. After an error, the entries may still be
// written.
func (s *Store) Put(entries []*store.Entry, done func(error)) {
	s.senderFor(entries).Put(entries, done != nil, done)
}

// Flush commits the buffered records, and waits until the file has written them and reported their ends. A commit alone
// puts them only in the log. Without a leader, Flush fails at once.
func (s *Store) Flush(ctx context.Context) error {
	if n := s.runningNode(); n == nil || n.state().leader == 0 {
		return errNoLeader
	}
	if err := s.sync(ctx); err != nil {
		return err
	}
	return s.file.Write(ctx, nil)
}

// Write adds entries, and waits until they are committed. After an error, they may still be written.
func (s *Store) Write(ctx context.Context, entries []*store.Entry) error {
	err := s.senderFor(entries).Await(ctx, entries)
	// Records of failed calls are only informative, and are never mixed with other entries. So it is enough if a lone
	// registrar with a failing disk has them in memory, which is the one error that isFileCurrent accepts.
	if len(entries) > 0 && entries[0].IsCall() && isFileCurrent(err) {
		return nil
	}
	return err
}
