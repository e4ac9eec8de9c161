package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of polls.
const (
	pollEvery    = time.Second // While anything is about to change, it is retryPause.
	helloTimeout = time.Second
)

// watchGroup polls the registrars and maintains the Raft group, until the store closes. A new group is founded if none
// can elect a leader, and a majority of the registrars has usable files. That must hold without a break for some time,
// so that missing registrars can return. Only the registrar with the most up-to-date file (best) founds it. Polls are
// frequent until all live registrars answer, have a vote, and got their last write into the log (IsServed). If writes
// to the history keep failing, that is logged every ten minutes.
func (s *Store) watchGroup() {
	var couldFoundSince time.Time // Since when, or zero.
	var warned time.Time
	for s.life.Err() == nil {
		// Start the Raft node, or restart it after a failure.
		err := s.resume()
		// Subscribe before polling, so that a change of leader or members during the poll cuts the pause short.
		change := s.changed.next()
		v := s.poll()
		s.view.Store(v)
		// ok says that a new group is needed and possible, and wait is how long that must hold first.
		wait, ok := v.founding()
		if ok && v.best().ID == v.self.ID {
			couldFoundSince = cmp.Or(couldFoundSince, time.Now())
		} else {
			couldFoundSince = time.Time{}
		}
		// A registrar that cannot use its file takes no action.
		if v.self.IsAble && err == nil {
			err = s.act(v, !couldFoundSince.IsZero() && time.Since(couldFoundSince) >= wait)
		}
		if h := s.records.state(); h.isDown() && time.Since(h.since) > foundAfter && time.Since(warned) > 10*time.Minute {
			// Log: Running work goes on. Unless other registrars have a majority, queued runs wait, and starts that are
			// queued or have a key fail; `error` says what to do.
			s.log.Warn("history is not available", slog.Any("error", errors.Join(h.failure, err)))
			warned = time.Now()
		}
		// An empty, non-urgent write probes the leader, which keeps the status current while nothing else is written.
		s.records.Put(nil, false, nil)
		if v.allAnswered() && v.count(func(h hello) bool { return !h.IsServed || !h.Log.IsVoter() }) == 0 {
			pause(s.life, cmp.Or(v.PollEvery, pollEvery), change)
		} else {
			pause(s.life, retryPause, change)
		}
	}
}

// resume starts a Raft node unless one runs, or the file is in no group (Member is zero). If the previous node stopped
// because the file contradicts the group's log, the file leaves its group instead.
func (s *Store) resume() error {
	last := s.node.Load()
	if s.runningNode() != nil {
		return nil
	}
	if last != nil {
		last.close()
		// An empty write waits for the previous node's pending writes, so that the log is read in its final state.
		if err := s.file.Write(s.life, nil); err != nil {
			return err
		}
		if why := context.Cause(last.life); errors.Is(why, errUnfit) {
			// Log: The state directory is a copy, or has gone back in time. The registrar joins the others as a new member.
			s.log.Warn("history is out of date", slog.Any("error", why))
			return s.leave()
		}
	}
	if l := s.file.Log(); l.Member != 0 {
		s.node.Store(s.startNode(l))
		s.changed.send()
	}
	return nil
}

// leave stops the Raft node, if any, and takes the file out of its group. Only the caller writes to the file
// afterwards.
func (s *Store) leave() error {
	s.node.Load().close()
	if err := s.file.Leave(s.life); err != nil {
		return err
	}
	// Forget the node only after success: if it stopped because the file contradicts the group's log, the next attempt
	// to start Raft must see that cause, and call leave again.
	s.node.Store(nil)
	return nil
}

// act takes the next step toward one Raft group of all registrars. It founds a group if the caller has decided so
// (mayFound), joins one, or stops Raft if this history file is a duplicate or an old copy, which must not vote. Within
// a group, the leader changes the members, and each member fetches what its file lacks. The best-informed member starts
// the first election, once a majority of the voters answers. A leader proposes a change only after applying an entry of
// its own term, so that it knows the current members.
func (s *Store) act(v *view, mayFound bool) error {
	// best is the best-informed registrar of the group that all should join: its leader, or else the one that has
	// applied the most entries. Among groups, a working one with several voters wins. n is nil unless Raft runs here.
	n, best := s.runningNode(), v.best()
	switch {
	case mayFound:
		return s.foundGroup(v)
	// The best group has a leader, and this file is in no group (Member is zero) or in another.
	case best.leads() && (v.self.Log.Member == 0 || v.self.Log.Group != best.Log.Group):
		return s.join(v, best)
	// There is no group to join, and the remaining steps need Raft.
	case n == nil:
		return nil
	case v.isCopy():
		n.stop(errUnfit)
		return nil
	}
	n.withRaft(func() {
		// A leader serves only while it hears this many voters, and no registrar has a file from a group that was
		// founded after its own. Such a file must be imported first, because that group may have run the queued runs.
		n.votersNeeded, n.isOutdated = v.votersNeeded(), v.isOutdated()
		if best.ID == v.self.ID && v.canHaveLeader(best.Log.Roster) {
			n.campaign()
		}
		// Trim the log in memory on this occasion.
		n.compact()
		if c := v.nextChange(n.Roster, n.followers()); c != nil && n.leads() && n.AppliedTerm == n.Term {
			_ = n.raft.ProposeConfChange(c) // The next poll finds a change that is still missing.
		}
	})
	// A pending snapshot means that this member is too far behind for the log, and must copy the leader's file.
	if state := n.state(); state.snapshot != nil {
		return s.catchUp(v, n, state)
	}
	return s.repair(v, n)
}

// join sends the Raft group of leader the entries that it lacks of this history file, and gives the file a new member
// id. The leader then adds that member.
func (s *Store) join(v *view, leader hello) error {
	// Leave the current group first, so that Raft no longer writes to the file.
	if err := s.leave(); err != nil {
		return err
	}
	// Imported queued runs wait for an operator to release them, because they may have run elsewhere. The exception is
	// a file whose entries no other file ever had (IsSolo). If it names the leader's group, it is just an old copy, and
	// IsSolo is out of date.
	if err := s.push(leader, v.self.Log.IsSolo && v.self.Log.Group != leader.Log.Group); err != nil {
		return fmt.Errorf("give registrar %s what it lacks: %w", leader.Name, err)
	}
	leader.Log.IsSolo = false // This file is about to have the same entries.
	return s.enter(v, store.LogState{Roster: leader.Log.Roster, Member: newMember()})
}

// enter saves the initial Raft state of a new member in one transaction with further entries, and starts Raft. v has
// the id that the history file had when the registrars were last polled. SaveLog fails if the file was replaced since.
func (s *Store) enter(v *view, state store.LogState, further ...*store.Entry) error {
	if err := s.file.SaveLog(s.life, store.Log{File: v.self.File, LogState: state}, further...); err != nil {
		return err
	}
	return s.resume()
}

// newMember returns a new id. Raft reserves the lowest and the highest ones.
func newMember() uint64 { return 1 + rand.Uint64N(1<<63) }

// nodeState returns the state of the running Raft node, or the state saved in the file if none runs.
func (s *Store) nodeState() nodeState {
	if n := s.runningNode(); n != nil {
		return n.state()
	}
	return nodeState{LogState: s.file.Log().LogState}
}

// hello describes this registrar's file and Raft state for the others. A file that was never in a Raft group
// (Generation is zero) adds the last consensus round that it accepted in format 1, so that the most up-to-date
// registrar founds the group. The entries of that round (Decisions) are fetched separately.
func (s *Store) hello() hello {
	status, state := s.file.Status(), s.nodeState()
	// IsAble says that the file is readable (it has an id), writable, and not being rebuilt from a damaged one.
	// IsServed says that the last write reached the Raft log. A snapshot is pending while the leader's file is copied.
	// Reach is how far back the history goes.
	h := hello{
		Registrar: s.cfg.Self, Log: state.LogState, File: status.ID, Leader: state.leader, Reach: status.Reach, IsTrimmed: status.IsTrimmed,
		IsAble:   status.ID != identity.UUID{} && status.Failure == nil && !status.IsSalvaging,
		IsServed: s.records.state().failure == nil, IsCopying: state.snapshot != nil,
	}
	if state.Generation == 0 {
		h.Past = s.file.Register()
		h.Past.Decisions = nil
	}
	return h
}

func (s *Store) helloSubject(id identity.UUID) string { return s.link.prefix + "hello." + id.String() }

// serveHellos answers the polls of other registrars with the state of this one's file and Raft node, until stop is
// called. It subscribes without a queue group, and ignores messages without a reply subject.
func (s *Store) serveHellos() (stop func(), err error) {
	return s.cfg.Bus.Subscribe(s.helloSubject(s.cfg.Self.ID), "", func(_, reply string, _ []byte) {
		if reply != "" {
			_ = s.cfg.Bus.Publish(reply, "", store.Marshal(s.hello())) // If it is lost, the next poll asks again.
		}
	})
}

// poll asks all live registrars in parallel for their hello, which describes their file and Raft state. Those without a
// valid answer in time are left out of the view. The timeout grows while the connection lags.
func (s *Store) poll() *view {
	v := &view{Group: s.cfg.Group(), self: s.hello()}
	ctx, stop := lag.WithTimeout(s.life, helloTimeout)
	defer stop()
	var mu sync.Mutex // Guards v.
	var asking sync.WaitGroup
	for _, r := range v.Others {
		asking.Go(func() {
			var h hello
			data, err := s.cfg.Bus.Request(ctx, s.helloSubject(r.ID), nil)
			if err != nil || store.Unmarshal(data, &h) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			v.others = append(v.others, h)
		})
	}
	asking.Wait()
	return v
}
