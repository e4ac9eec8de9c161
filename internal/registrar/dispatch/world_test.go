package dispatch

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A failure says how a commit fails.
type failure int

const (
	beforeWrite failure = iota + 1
	afterWrite
)

var errCommit = errors.New("the commit has failed")

// A memoryStore is a store and all of its terms.
type memoryStore struct {
	entries    map[identity.UUID]*store.Entry
	commits    int
	reads      int
	readIDs    int
	fails      failure // Of the next commit.
	noMoreKeys bool
	keyReads   int                                   // Questions about idempotency keys.
	onGet      func(ids []identity.UUID, whole bool) // Is called before each read. It may be nil.
}

func (m *memoryStore) Lead(ctx context.Context) (LeaderTerm, error) { return m, ctx.Err() }
func (*memoryStore) Done() <-chan struct{}                          { return nil }
func (*memoryStore) Close()                                         {}

func (m *memoryStore) Open(_ context.Context, yield func(*store.Entry)) error {
	for _, e := range m.entries {
		if e.IsOpen() || (e.Note != nil || e.KeptCancel != nil) && !e.Released {
			yield(e)
		}
	}
	return nil
}

func (m *memoryStore) Get(_ context.Context, ids []identity.UUID, whole bool) (found []*store.Entry, _ error) {
	if m.onGet != nil {
		m.onGet(ids, whole)
	}
	m.reads++
	m.readIDs += len(ids)
	for _, id := range ids {
		found = append(found, m.entries[id])
	}
	return found, nil
}

func (m *memoryStore) Holders(_ context.Context, keys []journal.Hash) ([]*journal.Claim, error) {
	m.keyReads++
	holders := make([]*journal.Claim, len(keys))
	for i, key := range keys {
		for id, e := range m.entries {
			switch {
			case e.Record != nil && e.Record.Key == key:
				holders[i] = &journal.Claim{Key: key, Request: e.Record.Request, Run: id, Started: true}
			case e.Claim != nil && e.Claim.Key == key && !e.Released && holders[i] == nil:
				holders[i] = new(*e.Claim)
				holders[i].Started = m.entries[e.Claim.Run] != nil
			}
		}
	}
	return holders, nil
}

func (m *memoryStore) AdmitsKey(context.Context, string) error {
	m.keyReads++
	if m.noMoreKeys {
		return store.ErrNoRoomForKey
	}
	return nil
}

func (m *memoryStore) Commit(_ context.Context, entries []*store.Entry) error {
	m.commits++
	if m.fails != beforeWrite {
		m.put(entries...)
	}
	if m.fails != 0 {
		m.fails = 0
		return errCommit
	}
	return nil
}

func (m *memoryStore) put(entries ...*store.Entry) {
	for _, e := range entries {
		m.entries[e.ID()] = store.Merge(m.entries[e.ID()], e)
	}
}

// A recorder is a bus that keeps the last message for each subject.
type recorder struct {
	journal.Bus
	sent map[string][]byte
}

func (recorder) MaxPayload() int { return 1 << 20 }

func (r recorder) Publish(subject, _ string, data []byte) error {
	r.sent[subject] = data
	return nil
}

// maxMemory is how much memory the waiting runs of a world may take.
const maxMemory = minMemory

// A world drives a queueState round by round. It accepts runs for the name "farm".
type world struct {
	*testing.T
	memoryStore
	cfg         Config
	queueState  *queueState
	sent        map[string][]byte
	actors      []identity.ActorID
	room        int64
	uncertainty string          // Why some nodes may be missing.
	frozen      string          // The name of a node that does not answer.
	silent      identity.NodeID // The node with runs that gives no sign of life.
}

func (w *world) takers() map[identity.NodeID]bool {
	all := make(map[identity.NodeID]bool)
	for _, a := range w.actors {
		if a.Node.Name != w.frozen {
			all[a.Node] = true
		}
	}
	return all
}

func inWorld(t *testing.T, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, sent: make(map[string][]byte), room: 1 << 30}
		w.entries = make(map[identity.UUID]*store.Entry)
		w.cfg = Config{
			Store: &w.memoryStore, Bus: recorder{sent: w.sent}, Name: "r", Logger: slog.New(slog.DiscardHandler), QueueFor: []string{"farm"},
			Actors: func(func(identity.ActorID) bool) []identity.ActorID { return w.actors },
			Takers: w.takers,
			Nodes:  func() (map[identity.NodeID]bool, error) { return nil, uncertain.Because(w.uncertainty) },
			Room:   func() (int64, bool) { return w.room, true },

			MemoryLimit: 4 * maxMemory,
		}
		w.newTerm()
		test(w)
	})
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) newTerm() {
	w.queueState = newQueueState(&w.cfg, &w.memoryStore)
	w.check(w.queueState.load(w.Context()))
}

func (w *world) step(calls []*call, isDue bool) {
	if isDue {
		w.hearNodes()
	}
	if w.queueState.step(w.Context(), calls, isDue) != nil {
		w.newTerm()
	}
}

// hearNodes stands for the exchanges by which the nodes with runs show that they are there.
func (w *world) hearNodes() {
	for node := range w.queueState.assigned.nodes() {
		if node != w.silent {
			w.queueState.contacts.hear(node, time.Now())
		}
	}
}

func encode(r queue.Request) []byte { return queue.EncodeRequest(r, time.Now()) }

// round sends requests in one round. The answer to each is nil if there is none.
func (w *world) round(requests ...queue.Request) []*queue.Answer {
	calls := make([]*call, len(requests))
	for i, r := range requests {
		decoded, sent, err := queue.DecodeRequest(encode(r))
		w.check(err)
		calls[i] = &call{request: decoded, sent: sent, reply: identity.New().String()}
		if a, ok := r.(*queue.Add); ok && a.Way == queue.AtNode {
			calls[i].sender = a.Record.Run.Node.UUID
		}
	}
	w.step(calls, false)
	answers := make([]*queue.Answer, len(calls))
	for i, c := range calls {
		if data := w.sent[c.reply]; data != nil {
			w.check(queue.Unmarshal(data, &answers[i]))
		}
	}
	return answers
}

func (w *world) ask(r queue.Request) *queue.Answer { return w.round(r)[0] }

// pass lets time pass, and then does the maintenance.
func (w *world) pass(d time.Duration) {
	time.Sleep(d)
	w.step(nil, true)
}

// join adds a node with an actor. With endpoints, that is a pool.
func (w *world) join(node string, endpoints ...string) identity.ActorID {
	a := identity.ActorID{Name: "farm", UUID: identity.New(), Node: identity.NodeID{Name: node, UUID: identity.New()}}
	w.actors = append(w.actors, a)
	if endpoints != nil {
		w.declare(queue.Pool{Node: node, Endpoints: endpoints})
	}
	w.pass(offerEvery)
	return a
}

func (w *world) leave(a identity.ActorID) {
	w.actors = slices.DeleteFunc(w.actors, func(other identity.ActorID) bool { return other == a })
	w.pass(offerEvery)
}

func (w *world) declare(p queue.Pool) {
	p.Name, p.NoPrograms = "farm", true
	w.ask(queue.Declare{Pools: []queue.Pool{p}})
}

// notice takes the last notice for the node of a.
func (w *world) notice(a identity.ActorID) (n queue.Notice) {
	subject := queue.NoticeSubject("", a.Node.UUID)
	if data := w.sent[subject]; data != nil {
		w.check(queue.Unmarshal(data, &n))
	}
	delete(w.sent, subject)
	return n
}

// An option changes a start.
type option func(*queue.Add)

func at(endpoint string) option       { return func(a *queue.Add) { a.Waiting.Endpoint = endpoint } }
func by(owner string) option          { return func(a *queue.Add) { a.Record.Run.By = owner } }
func withID(id identity.UUID) option  { return func(a *queue.Add) { a.Record.Run.ID = id } }
func inBatch(id identity.UUID) option { return func(a *queue.Add) { a.Record.Run.Batch = id } }
func inGroup(a *queue.Add)            { a.Record.Run.Group = "g" }
func checked(a *queue.Add)            { a.Checked = true }

func withKey(key, request byte) option {
	return func(a *queue.Add) { a.Record.Key, a.Record.Request = journal.Hash{key}, journal.Hash{request} }
}

// atNode makes the start bypass the queue, and come from the node of actor.
func atNode(actor identity.ActorID) option {
	return func(a *queue.Add) {
		a.Way, a.Waiting = queue.AtNode, queue.Waiting{}
		a.Record.Run.Actor, a.Record.Run.Node = actor, actor.Node
	}
}

// withPart uploads a part for the start.
func (w *world) withPart(a *queue.Add) {
	a.Waiting.Parts = []identity.UUID{identity.New()}
	w.ask(&queue.Part{ID: a.Waiting.Parts[0], Data: []byte("large")})
}

// start returns the start of a run of alice for the endpoint "job".
func start(options ...option) *queue.Add {
	a := &queue.Add{Waiting: queue.Waiting{Endpoint: "job", Request: []byte("secret")}}
	a.Record.Run = journal.Run{ID: identity.New(), Actor: identity.ActorID{Name: "farm"}, By: "alice"}
	for _, o := range options {
		o(a)
	}
	return a
}

func (w *world) add(options ...option) identity.UUID {
	w.Helper()
	return w.expect(0, start(options...)).Run.ID
}

// expect sends r, which must get that refusal, or none.
func (w *world) expect(want queue.Refusal, r queue.Request) *queue.Answer {
	w.Helper()
	a := w.ask(r)
	if a == nil || a.Refusal != want {
		w.Fatalf("the answer is %+v, want the refusal %d", a, want)
	}
	return a
}

func wants(a identity.ActorID, workers int) *queue.Exchange {
	want := queue.Want{Subqueue: queue.Subqueue{Actor: "farm", Owner: "alice"}, Actor: a, Workers: workers, Endpoints: []string{"job"}}
	return &queue.Exchange{Node: a.Node, Wants: []queue.Want{want}}
}

// takes asks for runs for a, which must get exactly these.
func (w *world) takes(a identity.ActorID, want ...identity.UUID) (runs []journal.Run) {
	w.Helper()
	var got []identity.UUID
	for _, given := range w.ask(wants(a, len(want)+1)).Assigned {
		got, runs = append(got, given.Run.ID), append(runs, given.Run)
	}
	if !slices.Equal(got, want) {
		w.Fatalf("%v has got the runs %v, want %v", a, got, want)
	}
	return runs
}

func returns(r journal.Run) queue.Request {
	return &queue.Exchange{Node: r.Node, Returned: []queue.Return{{Run: r.ID, Version: r.Moves}}}
}

// report returns what a node reports about the run r of an assignment.
func (w *world) report(r journal.Run, state string) *store.Entry {
	record := *w.entries[r.ID].Record
	r.State = state
	r.Moves += queue.ReportVersionStep
	record.Run = r
	return &store.Entry{Record: &record, Source: store.FromReport}
}

// tells sends the record of e as its node would.
func (w *world) tells(e *store.Entry) *queue.Answer {
	w.Helper()
	x := &queue.Exchange{Node: e.Record.Run.Node}
	if e.IsOpen() {
		x.States = append(x.States, *e.Record)
	} else {
		x.Ended = append(x.Ended, *e.Record)
	}
	return w.expect(0, x)
}

func (w *world) ends(r journal.Run, state string) *queue.Exchange {
	return &queue.Exchange{Node: r.Node, Ended: []journal.RunRecord{*w.report(r, state).Record}}
}

func cancels(id identity.UUID) queue.Request {
	return queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Run: id}}
}

// is checks the stored state of runs.
func (w *world) is(want string, ids ...identity.UUID) {
	w.Helper()
	for _, id := range ids {
		w.isWithdrawn(false, id)
		if r := w.entries[id].Record.Run; r.State != want {
			w.Fatalf("run %v is %q, want %s", id, r.Verdict(), want)
		}
	}
}

func (w *world) hasParts(want int) {
	w.Helper()
	for w.queueState.conversions.hasWork() { // The loop of a dispatcher would begin these rounds by itself.
		w.round()
	}
	got := 0
	for _, e := range w.entries {
		if e.Note != nil && e.Note.Kind == store.NotePart && !e.Released {
			got++
		}
	}
	if got != want {
		w.Fatalf("the store has %d parts, want %d", got, want)
	}
}

func (w *world) status() *queue.Status { return w.ask(queue.StatusQuery{}).Status }
