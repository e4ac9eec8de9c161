package history

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// Find returns the runs that q selects.
func (h *History) Find(q journal.RunQuery) journal.RunList {
	all, _ := q.List(func(q journal.RunQuery) (journal.RunList, error) { return h.Page(q), nil })
	return all
}

// Page returns one page of the runs that q selects, newest first. It reads the store, and asks the nodes of those runs
// for their current state. It implements [journal.Finder].
func (h *History) Page(q journal.RunQuery) journal.RunList {
	if q.Limit = min(q.Limit, journal.MaxPage); q.Limit <= 0 {
		return journal.RunList{}
	}
	list, _ := runFinder(searchRuns).answer(h, q)
	return list
}

// searchRuns is the [runFinder] that also asks nodes.
func searchRuns(h *History, q journal.RunQuery) (journal.RunList, queue.SortIDs) {
	return h.newSearch(q, h.snapshotOf(everyNode)).run()
}

// QuickPage is like [History.Page], but waits for the node of a single run only as long as a list does. It is for
// cancels, which turn to that node themselves, and must not be held up before they are stored, and for polls.
func (h *History) QuickPage(q journal.RunQuery) journal.RunList {
	if q.ID == "" {
		return h.Page(q)
	}
	s := h.newSearch(q, h.snapshotOf(everyNode))
	s.isQuick = true
	list, _ := s.run()
	return list
}

func (s *search) run() (journal.RunList, queue.SortIDs) {
	s.read()
	return s.result(), sortIDsOf(s.Entries)
}

// A search answers one query.
type search struct {
	*History
	q            journal.RunQuery
	nodeSnapshot nodeSnapshot
	found
	failure error // Of reading the store.
	isQuick bool  // The node of a single run gets no more time than others.

	mu sync.Mutex // Guards nodeAnswers and nodeSnapshot.nodes while several nodes are asked.
	// nodeAnswers has what nodes have just said about runs. It has nil for a run that its node does not have.
	nodeAnswers map[runOnNode]*journal.Run
}

func (h *History) newSearch(q journal.RunQuery, c nodeSnapshot) *search {
	return &search{History: h, q: q, nodeSnapshot: c, nodeAnswers: make(map[runOnNode]*journal.Run)}
}

// A runOnNode identifies what one node says about one run.
type runOnNode struct{ run, node identity.UUID }

func onNode(r *journal.Run) runOnNode { return runOnNode{r.ID, r.Node.UUID} }

// read finds the runs of the query. If a node then reveals a newer state, the store is read again, because it has
// probably got that meanwhile.
func (s *search) read() {
	if s.q.ID == "" { // The answer names the nodes that keep runs.
		forEachParallel(s.nodeSnapshot.where(node.isNew), func(id identity.NodeID) { s.askNode(id, journal.RunQuery{}, noRuns, shortWait) })
	}
	s.readStore()
	if s.refreshFromNodes() {
		s.readStore()
	}
	if s.failure != nil && s.q.ID != "" {
		s.lookUpAtNodes()
	}
}

// lookUpAtNodes adds what nodes say about the runs with the id of the query, so that running work can be followed and
// canceled while the store is down. A failed read may still have returned entries.
func (s *search) lookUpAtNodes() {
	if len(s.Entries) == 0 || slices.ContainsFunc(s.Entries, s.isMissing) {
		s.askAll()
	}
	named := make(map[identity.UUID]*store.Entry)
	for _, e := range s.Entries {
		named[e.ID()] = e
	}
	for _, r := range s.nodeAnswers {
		// A nil answer means that the node does not have the run.
		if r != nil && s.q.Selects(r) {
			listed := &store.Entry{Record: &journal.RunRecord{Run: *r, Partial: true, NoArgs: true}, Source: store.FromList}
			named[r.ID] = store.Merge(named[r.ID], listed)
		}
	}
	s.Entries = newestFirst(slices.Collect(maps.Values(named)))
	s.Entries, s.More = s.Entries[:min(len(named), s.q.Limit)], s.More || len(named) > s.q.Limit
}

// readStore loads the matching runs from the store. After one failure, the store is not tried again, and the answer
// counts as incomplete.
func (s *search) readStore() {
	if s.failure == nil {
		s.found, s.failure = s.readRuns(s.q, s.nodeSnapshot)
	}
}

// selector returns the function that reports whether q selects the run of an entry.
func (c nodeSnapshot) selector(q *journal.RunQuery) func(*store.Entry) bool {
	return func(e *store.Entry) bool { return e.IsSelected(q, new(c.displayedRun(e))) }
}

// isMissing reports whether e is an open run that its node does not have, because it has moved or the node is gone.
func (s *search) isMissing(e *store.Entry) bool {
	_, isAlive := s.nodeSnapshot.nodes[e.Record.Run.Node]
	isAssigned := e.IsOpen() && !e.IsWaiting()
	return isAssigned && (!isAlive || s.isDenied(e))
}

// isDenied reports whether the node of the run e has said that it does not have it.
func (s *search) isDenied(e *store.Entry) bool {
	r, isSaid := s.nodeAnswers[onNode(&e.Record.Run)]
	return isSaid && r == nil
}

// askAll asks the nodes that may have runs for those with the id of the query, except for nodes that are known to be silent.
func (s *search) askAll() {
	nodes := s.nodeSnapshot.where(func(n node) bool { return n.mayHaveRuns() && !n.isSilent })
	// If events show running work with this id, only the nodes that run it or started it need to be asked.
	if seen := s.collector.NodesOf(s.q.ID); len(seen) > 0 && len(s.Entries) == 0 {
		nodes = slices.DeleteFunc(nodes, func(id identity.NodeID) bool { return !slices.Contains(seen, id.UUID) })
	}
	q := journal.RunQuery{ID: s.q.ID, By: s.q.By, Active: s.q.Active, Before: s.q.Before, Limit: s.q.Limit}
	forEachParallel(nodes, func(id identity.NodeID) { s.askNode(id, q, nil, shortWait) })
}

// askNode asks one node for the runs of q, or only for runs if that is not nil. It records the answer in s.nodeAnswers,
// where nil means that the node lacks a requested run. Only a complete answer proves that.
func (s *search) askNode(id identity.NodeID, q journal.RunQuery, runs []identity.UUID, wait time.Duration) {
	// The timeout wait is extended for a slow node, but never beyond maxWait.
	limit, cause := maxWait, context.DeadlineExceeded
	if s.isQuick && runs != nil { // The store has named these runs, so the answer can do without the node.
		limit, cause = nextBeat, errImpatient
	}
	ctx, stop := context.WithTimeoutCause(s.lifetime, limit, cause)
	defer stop()
	page, ok := s.ask(ctx, id, q, runs, wait)
	s.mu.Lock()
	defer s.mu.Unlock()
	// The request updated whether the node is silent, so the snapshot gets a fresh copy.
	s.nodes.change(id, func(n *node) { s.nodeSnapshot.nodes[id] = *n })
	if ok && !page.More {
		for _, run := range runs {
			s.nodeAnswers[runOnNode{run, id.UUID}] = nil
		}
	}
	for _, r := range page.Runs {
		s.nodeAnswers[onNode(&r)] = &r
	}
}

// refreshFromNodes asks the nodes of the runs that were found about these runs. Only they know whether they still have
// the output, and who reads it. It reports whether the state of a run has changed. A query by id waits longer than a
// list, because its answer depends on that node.
func (s *search) refreshFromNodes() (isChanged bool) {
	ids := make(map[identity.NodeID][]identity.UUID) // The newest first.
	wait := shortWait
	for _, e := range s.Entries {
		r := &e.Record.Run
		n, isAlive := s.nodeSnapshot.nodes[r.Node]
		isWorthAsking := isAlive && (!n.isSilent || s.q.ID != "") // A list does not wait for a node that is known to be silent.
		// A run that its node already described in this search is not asked for again.
		if !isWorthAsking || s.nodeAnswers[onNode(r)] != nil {
			continue
		}
		if s.q.ID != "" && !n.isSilent && !s.isQuick {
			wait = longWait
		}
		ids[r.Node] = append(ids[r.Node], r.ID)
	}
	forEachParallel(slices.Collect(maps.Keys(ids)), func(id identity.NodeID) {
		// A node knows no sort ids. With the cursor, it would leave out runs, and so seem to have lost them.
		s.askNode(id, journal.RunQuery{ID: s.q.ID, Limit: journal.MaxPage}, ids[id], wait)
	})
	return slices.ContainsFunc(s.Entries, func(e *store.Entry) bool {
		r, isSaid := s.nodeAnswers[onNode(&e.Record.Run)]
		// A recorded nil means that the node lacks the run, which is a change if the store has it as open.
		if r == nil {
			return isSaid && e.IsOpen()
		}
		return r.State != e.Record.Run.State
	})
}

// displayedRun returns the run of e as users should see it. The stored state holds if the run is over, waits in the
// queue, or is on a node that answers. Otherwise the run is unknown. A registrar that has just started, or is cut off
// itself, does not know who is silent, and its lists have a doubt instead. The last case is for records with the verdict
// [store.Lost].
func (c nodeSnapshot) displayedRun(e *store.Entry) journal.Run {
	r := e.Record.Run
	n, isAlive := c.nodes[r.Node]
	nodeAnswers := isAlive && !n.isSilent
	switch {
	// A queued run from a backup waits for an operator to release it, because it may have run already.
	case e.IsWaiting() && e.Restored:
		r.Reason = onHold
	case e.IsWaiting() && e.Waiting != nil && e.Waiting.Deploy.Reason != "":
		r.Reason = "a worker could not take it: " + e.Waiting.Deploy.Reason
	case r.IsOver() || e.IsWaiting() || nodeAnswers:
		return r
	// The run is not over, so IsOpen only rules out that it was marked as lost.
	case c.incomplete != nil && !isAlive && e.IsOpen():
		return r
	case isAlive || e.Verdict != store.Lost:
		r.State, r.Reason = journal.RunUnknown, fmt.Sprintf("its node %v does not answer", r.Node)
	default:
		return records.AsLost(e.Record.Run, e.Restored)
	}
	return r
}

// result builds the answer from the stored runs, with what their nodes have just said about them. Summaries are left
// out unless the query may see private data. If the store works, the dispatcher adds when unknown runs will be declared
// lost, and why queued ones wait.
func (s *search) result() journal.RunList {
	// Keepers names some nodes that can manage runs for the client.
	list := journal.RunList{More: s.More, Oldest: s.Oldest.UTC(), Trimmed: s.Trimmed, Keepers: s.nodeSnapshot.managerNodes()}
	// Clients take a zero Oldest for an unknown one.
	if list.Oldest.IsZero() {
		list.Oldest = time.Now().UTC()
	}
	for _, e := range s.Entries {
		r := s.withNodeAnswer(s.nodeSnapshot.displayedRun(e))
		if !s.q.Private {
			r.Summary = ""
		}
		records.CleanSummary(&r)
		list.Runs = append(list.Runs, r)
	}
	if s.failure == nil {
		s.forecast(list.Runs)
	}
	if s.failure == nil && s.q.Waits {
		s.explainWaits(list.Runs, s.Entries)
	}
	list.Doubt = uncertain.Reason(cmp.Or(s.nodeSnapshot.incomplete, s.Incomplete))
	return list
}

// withNodeAnswer returns the stored run r with what its node has said. That never includes an end, which counts only when
// it is stored. Kept tells clients that the output can be followed.
func (s *search) withNodeAnswer(r journal.Run) journal.Run {
	r.InUTC() // Decoded times may be in the local zone.
	switch atNode, hasAnswered := s.nodeAnswers[onNode(&r)]; {
	// The node's version (Moves) of a retried run is older, so it describes an earlier attempt.
	case atNode != nil && atNode.Moves < r.Moves && r.Attempts != nil:
		r.Kept = !r.IsOver()
	case atNode != nil:
		r.Kept, r.Attached = atNode.Kept, atNode.Attached
		r.Progress = cmp.Or(atNode.Progress, r.Progress)
		// A node reports a begin only after a moment. A query by state must not get runs that it has not selected.
		if r.State == journal.RunQueued && !atNode.Begun.IsZero() && s.selectsRunning() {
			r.State, r.Begun = journal.RunRunning, atNode.Begun
		}
	// A run that its node lacks before the begin is on its way there or back.
	case r.State == journal.RunQueued:
		r.Kept = true
	case hasAnswered && !r.IsOver():
		r.State, r.Reason = journal.RunUnknown, fmt.Sprintf("its node %v %s", r.Node, dispatch.HowMissing)
		r.SettlesAt = time.Now().Add(dispatch.AskEvery).UTC().Round(time.Second)
	default:
		r.Kept = r.State == journal.RunRunning
	}
	return r
}

func (s *search) selectsRunning() bool {
	return s.q.States == "" || strings.Contains(s.q.States, journal.RunRunning)
}

// Record implements [journal.Finder]. For a [queue.CallID] or a [queue.AttemptID], it returns the record of that failed
// call or earlier attempt.
func (h *History) Record(id identity.UUID) (_ *journal.RunRecord, doubt string) {
	record, err := h.ReadRecord(id)
	return record, uncertain.Reason(err)
}

// ReadRecord returns the record of a run, a failed call or an earlier attempt, with its arguments, result and output.
// If there is none, it returns nil, with an [*uncertain.Error] if the record may exist nevertheless. If the node of the
// run is silent or lost, the output is what it has saved, and an error beside the record says that this is unreadable.
func (h *History) ReadRecord(id identity.UUID) (*journal.RunRecord, error) {
	e, err := h.get(id, true /* with bodies */)
	// A failed read may still return an outdated entry. That is good enough for a finished run.
	if err != nil && (e == nil || e.IsOpen()) {
		return nil, h.uncertainAfter(err)
	}
	// Failed calls and earlier attempts are stored as encoded data in e.Note, and not in e.Record. IsCall accepts nil.
	if e.IsCall() {
		call, err := recordOfCall(e)
		return call, h.uncertainAfter(err)
	}
	if e != nil && e.Note != nil && e.Note.Kind == store.NoteAttempt {
		var attempt journal.RunRecord
		if err := store.Unmarshal(e.Note.Data, &attempt); err != nil {
			return nil, h.uncertainAfter(err)
		}
		e = &store.Entry{Record: &attempt}
	}
	if e == nil || e.Record == nil {
		// This query only finds out whether the store may be incomplete, which f.Incomplete says.
		f, _ := h.readRuns(journal.RunQuery{ID: id.String(), Limit: 1}, nodeSnapshot{})
		return nil, f.Incomplete
	}
	record := *e.Record
	// A run on a silent node is shown as unknown, with a forecast of when it will be declared lost.
	judged := []journal.Run{h.snapshotOf(everyNode).displayedRun(e)}
	h.forecast(judged)
	record.Run = judged[0]
	records.Clean(&record)
	return &record, h.uncertainAfter(h.addTail(h.lifetime, &record))
}

// Output returns the tail of the output of r, a run or a failed call. It asks the node if that still has the output
// (r.Kept), and otherwise reads the stored record. Without a record, the output is nil.
func (h *History) Output(ctx context.Context, r journal.Run) ([]byte, error) {
	if r.Kept {
		return h.collector.OutputOf(ctx, r)
	}
	record, err := h.ReadRecord(queue.RecordID(&r))
	if record == nil {
		return nil, err
	}
	return record.Text(), nil
}

// Limits of the events for one explanation.
const (
	maxOwnEvents  = 256  // Those that name the id.
	maxWaves      = 8    // The cancels among them whose other events are added.
	maxWaveEvents = 2048 // Of each such cancel.
	maxContexts   = 128  // How many contexts of a cancel show the steps that ended their processes.
)

// Events returns the stored events that explain what happened to the work with that id, or id suffix. Some may appear
// twice. An [*uncertain.Error] says why some may be missing.
func (h *History) Events(id string) (events []journal.Event, incomplete error) {
	entries, err := h.readEvents(id)
	if err != nil {
		incomplete = uncertain.Errorf("registrar %s cannot read the stored events", h.cfg.Self.Name)
	}
	for _, e := range entries {
		if e.Event != nil {
			event := *e.Event
			// The encoding of an event omits its node, so the entry carries it. Decoded times may be in the local zone,
			// and answers give them in UTC.
			event.Node, event.Time = e.Node, event.Time.UTC()
			events = append(events, event)
		}
	}
	return events, incomplete
}

// readEvents returns the events that name id, then the other events of the cancels among them (a wave is one cancel),
// and then those of the calls involved (a context is one call). Each step is bounded, because one cancel may reach very
// many calls.
func (h *History) readEvents(id string) ([]*store.Entry, error) {
	all, err := h.eventsAbout(id, maxOwnEvents)
	// follow appends up to limit events for each of the first maxIDs distinct ids in the events found so far.
	follow := func(maxIDs, limit int, idOf func(*journal.Event) identity.UUID) {
		// The zero id means that an event has no such id, and is never followed.
		seen := map[identity.UUID]bool{{}: true}
		for _, e := range all { // The range ends with the entries that were there before.
			if next := idOf(e.Event); err == nil && !seen[next] && len(seen) <= maxIDs {
				seen[next] = true
				var more []*store.Entry
				more, err = h.eventsAbout(next.String(), limit)
				all = append(all, more...)
			}
		}
	}
	follow(maxWaves, maxWaveEvents, func(e *journal.Event) identity.UUID { return e.Wave })
	follow(maxContexts, maxOwnEvents, func(e *journal.Event) identity.UUID { return e.Context })
	return all, err
}

// eventsAbout returns the newest events that name id. A client may choose the id of a list of cancels for its trace, so
// the summaries in that list are left out.
func (h *History) eventsAbout(id string, limit int) ([]*store.Entry, error) {
	found, err := h.entries.Events(h.lifetime, id, limit)
	return slices.DeleteFunc(found, (*store.Entry).IsSummary), err
}

// IsRunning asks a node whether a context runs there.
func (h *History) IsRunning(ctx context.Context, on identity.NodeID, id identity.UUID) (bool, error) {
	ctx, stop := context.WithTimeout(ctx, longWait)
	defer stop()
	return h.collector.IsRunning(ctx, on.UUID, id)
}
