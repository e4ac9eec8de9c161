package history

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// A registrar cannot tell by itself whether its store is stale: it may have stalled, or been cut off. So it consults
// the others before it answers.

// consultWait is how long the other registrars may take to answer.
const consultWait = time.Second

// A consultation is what the other registrars have said.
type consultation struct {
	answers []found
	voters  int // How many registrars there are.
	sound   int // How many of them, including this one, have answered without a doubt of their own.
}

func (c *consultation) hasMajority() bool { return 2*c.sound > c.voters }
func (c *consultation) hasAll() bool      { return c.sound >= c.voters }

// doubt returns why the answers may lack something, or "".
func (c *consultation) doubt() string {
	if c.hasMajority() {
		return ""
	}
	return fmt.Sprintf("only %d of %d registrars answer with their whole history", c.sound, c.voters)
}

// consult asks all other registrars at once, until suffices is true. isSound says whether this registrar counts.
func (h *History) consult(q peerQuestion, isSound bool, suffices func(*consultation) bool) (c consultation) {
	state := h.peers.state()
	if state.voters == 0 { // The first round of copying is not over yet.
		group := h.cfg.Group()
		state.others, state.voters = group.Others, max(group.Size, len(group.Others)+1)
	}
	c.voters = state.voters
	if isSound {
		c.sound++
	}
	if suffices(&c) {
		return c
	}
	ctx, stop := context.WithCancel(h.done)
	defer stop()
	var mu sync.Mutex // Guards c.
	var asking sync.WaitGroup
	for _, r := range state.others {
		asking.Go(func() {
			f, err := h.askPeer(ctx, r, q, consultWait)
			if err != nil {
				return
			}
			f.Later = slices.DeleteFunc(f.Later, func(e *store.Entry) bool { return e == nil || !e.IsValid() || e.Record == nil })
			facts(f.Entries)
			facts(f.Later)
			mu.Lock()
			defer mu.Unlock()
			c.answers = append(c.answers, f)
			if f.isGood() {
				c.sound++
			}
			if suffices(&c) {
				stop()
			}
		})
	}
	asking.Wait()
	return c
}

// versionsOf returns the versions of the open runs among entries, for peerQuestion.Has.
func versionsOf(entries ...*store.Entry) (has []store.Change) {
	for _, e := range entries {
		if e.IsOpen() {
			has = append(has, store.Change{ID: e.ID(), Version: e.Version()})
		}
	}
	return has
}

// laterThan answers peerQuestion.Has.
func (h *History) laterThan(has []store.Change) (later []*store.Entry) {
	for _, c := range has[:min(len(has), journal.MaxPage)] {
		if e := h.store.Head(c.ID); e != nil && e.Record != nil && e.Version() > c.Version {
			later = append(later, e)
		}
	}
	return later
}

// combine returns the page that follows from the pages of several stores, of which own is this registrar's. head returns
// what that store has of a run. The page has at most limit runs, for which selects is true.
func combine(own found, others []found, limit int, head func(identity.UUID) *store.Entry, selects func(*store.Entry) bool) found {
	all := make(map[identity.UUID]*store.Entry)
	for _, e := range own.Entries {
		all[e.ID()] = e
	}
	var end identity.UUID // A store has left out runs that are older than this one, so the page must stop here.
	for i, page := range append([]found{own}, others...) {
		if n := len(page.Entries); page.More && n > 0 && isOlder(end, page.Entries[n-1].ID()) {
			end = page.Entries[n-1].ID()
		}
		if i == 0 {
			continue
		}
		if page.isGood() && !page.Oldest.IsZero() && page.Oldest.Before(own.Oldest) {
			own.Oldest, own.Trimmed = page.Oldest, page.Trimmed
		}
		for _, e := range slices.Concat(page.Entries, page.Later) {
			known := all[e.ID()]
			if known == nil { // It may be missing in the own page because its state has changed.
				known = head(e.ID())
			}
			all[e.ID()] = store.Merge(known, e)
		}
	}
	maps.DeleteFunc(all, func(id identity.UUID, e *store.Entry) bool { return isOlder(id, end) || e.Record == nil || !selects(e) })
	own.Entries = slices.SortedFunc(maps.Values(all), func(a, b *store.Entry) int {
		return bytes.Compare(b.Record.Run.ID[:], a.Record.Run.ID[:])
	})
	own.More = end != identity.UUID{} || len(own.Entries) > limit
	own.Entries = own.Entries[:min(len(own.Entries), limit)]
	return own
}

// keepEnds stores the ends in an answer that only other registrars have told. Otherwise a later answer without them
// could call such a run open again. own has the runs that came from this registrar's store.
func (h *History) keepEnds(own, answer []*store.Entry) {
	var ends []*store.Entry
	for _, e := range answer {
		if !e.Record.Run.IsOver() || slices.Contains(own, e) {
			continue
		}
		if stored := h.store.Head(e.ID()); stored != nil && stored.IsOpen() {
			source := e.Source
			if source == store.FromReport { // The answer lacks the body, which the next round of copying must still fetch.
				source = store.FromList
			}
			ends = append(ends, partial(e.Record.Run, source))
		}
	}
	if len(ends) > 0 {
		h.store.Put(ends, nil)
	}
}

// isOlder reports whether a was made before b. Ids begin with the time.
func isOlder(a, b identity.UUID) bool { return bytes.Compare(a[:], b[:]) < 0 }
