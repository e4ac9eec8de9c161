package history

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/election"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file connects package election with the copying of entries.

// queueStore returns where the queue is kept.
func (h *History) queueStore() dispatch.Store {
	if h.database != nil {
		return sharedQueue{h}
	}
	return h.terms
}

// hasOldPeer reports whether a live registrar is known to be of a release without a queue.
func (h *History) hasOldPeer() bool { return h.peers.state().hasOld }

// mayHaveQueue reports whether a registrar may have stored a queued run. After a lone term, this store alone shows that.
// A registrar may have had such a term before it met those of an earlier release.
func (h *History) mayHaveQueue(state *groupState) bool {
	_, _, last := h.store.Election()
	return last.Voters > 1 || state.hasLeaders || last.Voters == 1 && h.store.HasUnbegun()
}

func (h *History) newMember() *election.Member {
	return election.New(election.Config{
		Store: h.store, Bus: h.cfg.Bus, Name: h.cfg.Self.Name, ID: h.cfg.Self.ID, Logger: h.log,
		Prefix: namespace.Of(cmp.Or(h.cfg.Realm, identity.DefaultRealm)) + "reg.term.",
		Group:  h.electorate, Condition: h.condition, CatchUp: h.catchUp,
	})
}

// electorate implements [election.Config.Group].
func (h *History) electorate() election.Electorate {
	group := h.cfg.Group()
	e := election.Electorate{Size: max(group.Size, len(group.Others)+1), IsSet: group.IsSet}
	for _, r := range group.Others {
		e.Others = append(e.Others, r.ID)
	}
	return e
}

// condition returns what elections must know about the store.
func (h *History) condition() election.Condition {
	group, status := h.peers.state(), h.store.Status()
	return election.Condition{
		File: group.file, IsAble: group.covers(status) && group.file != identity.UUID{} && status.Failure == nil,
		HasLeaders: group.hasLeaders, HasHeardAll: group.heard >= group.voters-1, Promised: group.promised, Copied: group.copied,
	}
}

// notePromise records what p has said about elections in its turn t.
func (s *groupState) notePromise(p *peer, t turn) {
	s.hasLeaders = s.hasLeaders || t.isSource && p.leads
	if p.hasHistory && p.failingSince.IsZero() {
		s.heard++
	}
	if p.promised.Compare(s.promised) > 0 {
		s.promised = p.promised
	}
}

// catchUp implements [election.Config.CatchUp].
//
// It copies up to the last change, not to the last one before the promise: an entry that changes again moves to the end.
func (h *History) catchUp(ctx context.Context, from election.Voter, hold func([]identity.UUID) error) error {
	r, p := Registrar{Name: from.Name, ID: from.ID}, new(peer)
	t := turn{more: true}
	for t.more && ctx.Err() == nil {
		t = h.copyFrom(r, p, func() {})
	}
	if !t.isSource || p.cursor.File != from.File {
		return fmt.Errorf("the history of registrar %s cannot be copied", r.Name)
	}
	f, err := h.askPeer(ctx, r, peerQuestion{}, longWait)
	if err != nil || !f.Trimmed {
		return err
	}
	return h.store.Queued(h.store.Status().ID, store.FirstID(f.Oldest), func(ids []identity.UUID) error {
		f, err := h.askPeer(ctx, r, peerQuestion{Lacks: ids}, longWait)
		if err != nil {
			return err
		}
		return hold(f.Lacks)
	})
}

// lacking answers peerQuestion.Lacks.
func (h *History) lacking(ids []identity.UUID) []identity.UUID {
	if len(ids) == 0 {
		return nil
	}
	oldest := make([]store.Change, len(ids))
	for i, id := range ids {
		oldest[i] = store.Change{ID: id, Version: 1}
	}
	return h.store.Lacks(oldest)
}

// copyOf returns what another registrar may store of e, or nil. e may be nil.
func copyOf(e *store.Entry, hasQueue bool) *store.Entry {
	switch {
	case e == nil || !hasQueue && (e.Waiting != nil || e.Note != nil):
		return nil
	case e.IsCut() && e.Record.Run.Stored: // Its state keeps the run from running twice. A whole entry replaces this one.
		lean := *e
		if lean.Source == store.FromReport {
			lean.Source = store.FromList
		}
		return &lean
	case e.IsCut():
		return nil
	}
	return e
}

// writeCopies writes the entries that another registrar has sent.
func (h *History) writeCopies(page found) error {
	entries := h.holdRevived(page)
	err := h.store.Write(h.done, entries)
	h.terms.Copied(entries) // After a failure, they may be in memory.
	return err
}

// holdRevived returns the entries of page for the store. It puts the queued runs on hold that may have ended so long ago
// that only a stale registrar still knows them.
func (h *History) holdRevived(page found) []*store.Entry {
	entries := facts(page.Entries)
	if page.Leads || !slices.ContainsFunc(entries, (*store.Entry).IsUnbegun) {
		return entries
	}
	status := h.store.Status()
	var ids []identity.UUID
	for _, e := range entries {
		if e.IsUnbegun() && !e.Restored && predates(e.ID(), status.Oldest) {
			ids = append(ids, e.ID())
		}
	}
	if ids = h.lacking(ids); len(ids) == 0 {
		return entries
	}
	leads, _ := h.terms.State()
	witnesses := []found{{Lacks: ids, Oldest: status.Oldest, Trimmed: status.IsTrimmed, Leads: leads}}
	if !leads {
		c := h.consult(peerQuestion{Lacks: ids}, true, func(c *consultation) bool { return slices.ContainsFunc(c.answers, found.isLeading) })
		witnesses = append(witnesses, c.answers...)
	}
	revived := revivedAmong(witnesses)
	for i, e := range entries {
		if revived[e.ID()] {
			entries[i] = e.Held()
		}
	}
	return entries
}

func (f found) isLeading() bool { return f.Leads }

// revivedAmong returns the runs that a registrar lacks and may have removed. If one of them leads, only that one counts:
// the others may not have copied the run yet.
func revivedAmong(witnesses []found) map[identity.UUID]bool {
	if i := slices.IndexFunc(witnesses, found.isLeading); i >= 0 {
		witnesses = witnesses[i : i+1]
	}
	revived := make(map[identity.UUID]bool)
	for _, f := range witnesses {
		for _, id := range f.Lacks {
			if f.isGood() && (f.Trimmed || f.Leads) && predates(id, f.Oldest) {
				revived[id] = true
			}
		}
	}
	return revived
}

// predates reports whether id was made before the millisecond of t.
func predates(id identity.UUID, t time.Time) bool { return isOlder(id, store.FirstID(t)) }
