package dispatch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

const (
	memberCost = 160  // Roughly the bytes of memory for each member of a list.
	readAtOnce = 2048 // How many entries one read of a list or a chain has.
	// roundLists is how many awaited lists a new dispatcher reads before it serves the requests of a round.
	roundLists = 64
	// renewList is how often the record of an awaited list is written again, because the history lets it age.
	renewList = 30 * time.Minute
	// namedMembers is how many open members an answer names.
	namedMembers = 16
)

// A runList is a list of runs for which others wait (Q26).
type runList struct {
	members []identity.UUID
	open    map[identity.UUID]bool
	failure *queue.Outcome // Of the first member that had ended without a success when the list was read.
	missing identity.UUID  // The first member that the store lacked then, or the list itself.

	usedAt, storedAt time.Time
}

// listWaits has the awaited lists. The end of a member takes no read of the store, unless it is the last.
type listWaits struct {
	all     map[target]*runList
	with    map[identity.UUID][]target // The lists of each open member.
	unread  map[target]bool            // Runs wait for these, and all lacks them.
	members int                        // The sum of their lengths.
}

func newListWaits() listWaits {
	return listWaits{all: make(map[target]*runList), with: make(map[identity.UUID][]target), unread: make(map[target]bool)}
}

// forget removes those of lists that w has. Many of them may share a member, so it updates each member only once.
func (w *listWaits) forget(lists ...target) {
	open := make(map[identity.UUID]bool)
	for _, t := range lists {
		if l := w.all[t]; l != nil {
			maps.Copy(open, l.open)
			w.members -= len(l.members)
			delete(w.all, t)
		}
	}
	for id := range open {
		w.with[id] = slices.DeleteFunc(w.with[id], func(t target) bool { return w.all[t] == nil })
		if len(w.with[id]) == 0 {
			delete(w.with, id)
		}
	}
}

// someOpen returns the first few members of t that have not ended.
func (w *listWaits) someOpen(t target) (open []identity.UUID) {
	if l := w.all[t]; l != nil {
		for i := 0; i < len(l.members) && len(open) < namedMembers; i++ {
			if l.open[l.members[i]] {
				open = append(open, l.members[i])
			}
		}
	}
	return open
}

// membersOf returns the members of the list t. It returns none if the store no longer has that.
func (wt *waitTable) membersOf(ctx context.Context, t target) ([]identity.UUID, error) {
	if l := wt.lists.all[t]; l != nil {
		return l.members, nil
	}
	found, err := wt.round.store.Get(ctx, []identity.UUID{queue.ListRecordID(t.id, t.owner)}, true /* with bodies */)
	if err != nil || found[0] == nil || found[0].Note == nil {
		return nil, err
	}
	var record journal.RunRecord
	_ = queue.Unmarshal(found[0].Note.Data, &record) // A damaged list counts as missing.
	return queue.SplitIDs(record.Result), nil
}

// readList reads the states of the members of t, which it looks up if they are nil. It must precede the changes of the
// round, because it sees only what is committed.
func (wt *waitTable) readList(ctx context.Context, t target, members []identity.UUID) (err error) {
	if members == nil {
		if members, err = wt.membersOf(ctx, t); err != nil {
			return err
		}
	}
	l := &runList{members: members, open: make(map[identity.UUID]bool), usedAt: wt.round.now}
	if runopt.ListID(members) != t.id {
		l.members, l.missing = nil, t.id
		l.failure = &queue.Outcome{State: journal.RunLost, Reason: "the history no longer has it"}
	}
	for ids := range slices.Chunk(l.members, readAtOnce) {
		found, err := wt.round.store.Get(ctx, ids, false /* no bodies */)
		if err != nil {
			return err
		}
		for i, e := range found {
			switch {
			case !isRunOf(e, t.owner):
				l.missing = cmp.Or(l.missing, ids[i], t.id)
				l.failure = cmp.Or(l.failure, &queue.Outcome{State: journal.RunLost, Reason: "the history no longer has run " + journal.Short(ids[i])})
			case e.IsOpen():
				l.open[ids[i]] = true
			case e.State() != journal.RunOK:
				l.failure = cmp.Or(l.failure, e.Outcome())
			}
		}
	}
	w := &wt.lists
	w.forget(t)
	delete(w.unread, t)
	w.all[t] = l
	w.members += len(l.members)
	for id := range l.open {
		w.with[id] = append(w.with[id], t)
	}
	return nil
}

// isRunOf reports whether e, which may be nil, is a run of owner.
func isRunOf(e *store.Entry, owner string) bool {
	return e != nil && e.Record != nil && spread.OwnerOf(e.Record.Run.By) == owner
}

// readLists reads the lists for which stored runs or the new runs in calls wait, unless they are known.
func (wt *waitTable) readLists(ctx context.Context, calls []*call) error {
	for _, a := range callsOf[*queue.Add](calls) {
		if !runopt.IsList(a.Record.Run.After) {
			continue
		}
		t := targetOf(&a.Record.Run, &a.Waiting)
		if l := wt.lists.all[t]; l != nil && l.missing == (identity.UUID{}) {
			l.usedAt = wt.round.now
			continue
		}
		if len(a.AfterList) > runopt.MaxList || runopt.ListID(a.AfterList) != t.id {
			a.AfterList = nil
		}
		if err := wt.readList(ctx, t, a.AfterList); err != nil {
			return err
		}
		wt.markDue(t)
	}
	return wt.readUnread(ctx, calls)
}

// readUnread reads some of the lists for which stored runs wait. The others are due, so further rounds follow at once.
// If a call needs the lists of its owner, all of those are read now.
func (wt *waitTable) readUnread(ctx context.Context, calls []*call) error {
	if len(wt.lists.unread) == 0 {
		return nil
	}
	isNeeded := make(map[string]bool) // By owner.
	for _, c := range calls {
		if owner, ok := wt.needsLists(c.request); ok {
			isNeeded[owner] = true
		}
	}
	count, before := 0, wt.lists.members
	for t := range wt.lists.unread {
		isFull := count >= roundLists || wt.lists.members-before >= runopt.MaxList
		if isFull && !isNeeded[t.owner] {
			continue
		}
		count++
		if err := wt.readList(ctx, t, nil); err != nil {
			return err
		}
	}
	return nil
}

// needsLists reports whether request may search the lists of owner, for a cycle, a chain or open members.
func (wt *waitTable) needsLists(request queue.Request) (owner string, ok bool) {
	switch r := request.(type) {
	case *queue.Add:
		run := &r.Record.Run
		return spread.OwnerOf(run.By), run.After != identity.UUID{} || run.Group != ""
	case *queue.Tree:
		return wt.trees.ownerOf(r), r.IsChain() || runopt.IsList(r.Root)
	}
	return "", false
}

// checkList refuses the new run r if its list t names something else than runs of its owner. A retry is accepted, and
// its job learns that the history has dropped them.
func (wt *waitTable) checkList(r *journal.Run, t target) queue.Answer {
	switch l := wt.lists.all[t]; {
	case l.missing == identity.UUID{} || r.Repeats != identity.UUID{}:
		return queue.Answer{}
	case l.missing == r.ID:
		return refusal(queue.Invalid, "after: that is a cycle: the run would wait for itself")
	default:
		return refusal(queue.Invalid, "after: %s has no run %v; queue that first, and put only runs into a list", t.owner, l.missing)
	}
}

// keepList has the store keep the list t, for which a run waits. An unknown one is read in a later round.
func (wt *waitTable) keepList(t target) {
	l := wt.lists.all[t]
	if l == nil {
		wt.lists.unread[t] = true
		return
	}
	if len(l.members) == 0 || wt.round.now.Sub(l.storedAt) < renewList {
		return
	}
	l.storedAt = wt.round.now
	// The history serves a note of this kind as a record, and lets it expire.
	record := queue.ListRecord(l.members, t.owner)
	wt.round.write(&store.Entry{Note: &store.Note{
		ID: record.Run.ID, Kind: store.NoteAttempt, Owner: t.owner, Data: queue.Marshal(record), Revision: wt.round.clockRevision(),
	}})
}

// pollLists renews the awaited lists, and forgets the others.
func (wt *waitTable) pollLists() {
	var unused []target
	for t, l := range wt.lists.all {
		switch isAwaited := wt.waiting[t] != nil; {
		case isAwaited && !wt.round.isFull():
			wt.keepList(t)
		case !isAwaited && !l.usedAt.Equal(wt.round.now): // Otherwise a new run of this round may need it.
			unused = append(unused, t)
		}
	}
	wt.lists.forget(unused...)
}

// resolveList ends the wait for the list t if all of its members have ended. The first that has not succeeded decides.
func (wt *waitTable) resolveList(ctx context.Context, t target) error {
	if err := wt.readList(ctx, t, nil); err != nil {
		return err
	}
	l := wt.lists.all[t]
	if len(l.open) > 0 {
		return nil
	}
	wt.keepList(t) // The jobs will read it.
	end := cmp.Or(l.failure, &queue.Outcome{State: journal.RunOK})
	if err := wt.findCancel(ctx, end); err != nil {
		return err
	}
	wt.resolve(t, slices.Collect(maps.Keys(wt.waiting[t])), end)
	return nil
}

// noteMemberEnd makes the lists due whose last open member was run.
func (wt *waitTable) noteMemberEnd(run identity.UUID) {
	for _, t := range wt.lists.with[run] {
		open := wt.lists.all[t].open
		delete(open, run)
		if len(open) == 0 {
			wt.markDue(t)
		}
	}
	delete(wt.lists.with, run)
}
