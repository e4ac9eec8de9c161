package dispatch

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/journal"
)

// maxSharers is for how many steps one search looks whether their trees or batches share runs. More would hold up the
// round.
const maxSharers = 1024

// A readerSearch finds the open steps that read the results of some runs, even if they have begun or wait for a retry.
type readerSearch struct {
	waits *waitTable
	under map[step][]identity.UUID // The runs that such a step reads, apart from lists and shared runs.
	reads int                      // How many lists and sets of shared runs it has asked for.

	ofRun   map[identity.UUID][]step
	inDoubt map[string]bool // The owners of whose steps it has not searched all.
}

// mayRead reports whether a step that the search has left out may read r.
func (rs *readerSearch) mayRead(r *journal.Run) bool { return rs.inDoubt[spread.OwnerOf(r.By)] }

func (rt *resultTable) openSteps() map[step]bool {
	open := make(map[step]bool)
	for _, s := range rt.waits.steps {
		open[s] = true
	}
	return open
}

// findReaders returns the finished search for the readers of runs.
func (rt *resultTable) findReaders(ctx context.Context, runs []*journal.Run) (*readerSearch, error) {
	rs := &readerSearch{
		waits: rt.waits, under: make(map[step][]identity.UUID),
		ofRun: make(map[identity.UUID][]step), inDoubt: make(map[string]bool),
	}
	if len(runs) == 0 {
		return rs, nil
	}
	owners := make(map[string]bool)
	for _, r := range runs {
		owner := spread.OwnerOf(r.By)
		owners[owner] = true
		for _, after := range append(r.Ancestors.IDs(), r.ID, r.Batch) {
			rs.under[step{after, owner}] = append(rs.under[step{after, owner}], r.ID)
		}
	}
	var sharers []step
	for s := range rt.openSteps() {
		if !owners[s.owner] {
			continue
		}
		rs.add(s, s.after)
		switch {
		case runopt.IsList(s.after):
			if err := rs.addList(ctx, s); err != nil {
				return nil, err
			}
		case len(sharers) < maxSharers:
			sharers = append(sharers, s)
		default:
			rs.inDoubt[s.owner] = true
		}
	}
	return rs, rs.addShared(ctx, sharers)
}

// add notes that s reads the runs, batches and trees with these ids.
func (rs *readerSearch) add(s step, ids ...identity.UUID) {
	for _, id := range ids {
		for _, run := range rs.under[step{id, s.owner}] {
			rs.ofRun[run] = append(rs.ofRun[run], s)
		}
	}
}

// mayAsk reports whether the search may read the store once more for s. Otherwise the owner of s is in doubt.
func (rs *readerSearch) mayAsk(s step) bool {
	rs.reads++
	if rs.reads > roundLists {
		rs.inDoubt[s.owner] = true
	}
	return rs.reads <= roundLists
}

func (rs *readerSearch) addList(ctx context.Context, s step) error {
	t := target{ofList, s.after, s.owner}
	if rs.waits.lists.all[t] == nil && !rs.mayAsk(s) {
		return nil
	}
	members, err := rs.waits.membersOf(ctx, t)
	rs.add(s, members...)
	return err
}

// addShared adds the runs that the trees and batches of steps share. Few of those have links, which one read shows.
func (rs *readerSearch) addShared(ctx context.Context, steps []step) error {
	if len(steps) == 0 {
		return nil
	}
	var pages []identity.UUID // For each step, that of a tree and that of a batch.
	for _, s := range steps {
		pages = append(pages, store.LinksID(s.after, s.owner, 0), store.LinksID(queue.SizeID(s.after, s.owner), s.owner, 0))
	}
	found, err := rs.waits.round.store.Get(ctx, pages, false /* no bodies */)
	if err != nil {
		return err
	}
	for i, page := range found {
		s := steps[i/2]
		if page == nil || !rs.mayAsk(s) {
			continue
		}
		read := rs.waits.cfg.Past.Shared
		if i%2 == 1 {
			read = rs.waits.cfg.Past.SharedByBatch
		}
		shared, err := read(ctx, s.after, s.owner)
		if errors.Is(err, ErrTooLarge) { // The step then counts the work as lost, and reads no results.
			continue
		}
		if err != nil {
			return err
		}
		rs.add(s, shared.Roots...)
	}
	return nil
}
