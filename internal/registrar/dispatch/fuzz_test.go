package dispatch

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// fixedID returns an id from the time at which a bubble begins. Seeds name the runs of a world by these.
func fixedID(n byte) identity.UUID {
	id := store.FirstID(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	id[15] = n
	return id
}

var (
	fuzzAssigned = fixedID(1)
	fuzzWaiting  = fixedID(2)
	fuzzNew      = fixedID(3)
	fuzzBatch    = fixedID(4)
	fuzzActor    = identity.ActorID{Name: "farm", UUID: fixedID(5), Node: identity.NodeID{Name: "a", UUID: fixedID(6)}}
)

// A goodPast says that all batches and trees have succeeded.
type goodPast struct{}

func (goodPast) Roots(_ context.Context, root identity.UUID) ([]identity.UUID, error) {
	return []identity.UUID{root}, nil
}

func (goodPast) HasBatch(_ context.Context, batch identity.UUID, _ string) (bool, error) {
	return batch == fuzzBatch, nil
}

func (goodPast) BatchEnd(context.Context, identity.UUID, string) (*queue.Outcome, error) {
	return &queue.Outcome{State: journal.RunOK}, nil
}

func (goodPast) TreeEnd(context.Context, *journal.Run) (*queue.Outcome, error) {
	return &queue.Outcome{State: journal.RunOK}, nil
}

// populate adds an assigned run, a waiting one, and notes of the kinds that the dispatcher decodes.
func (w *world) populate() {
	w.cfg.Past = goodPast{}
	w.actors = append(w.actors, fuzzActor)
	w.declare(queue.Pool{Node: "a", Endpoints: []string{"job"}})
	w.pass(time.Minute)
	w.add(withID(fuzzAssigned), inBatch(fuzzBatch), retries(2, runopt.OnAny))
	w.takes(fuzzActor, fuzzAssigned)
	w.add(withID(fuzzWaiting), inBatch(fuzzBatch), inGroup, under(fuzzAssigned), withKey(1, 1))
	w.expect(0, &queue.BatchChange{ID: fuzzBatch, Limit: new(5)})
	w.expect(0, putsSchedule("s", ""))
	w.expect(0, cancelsTree(w.add()))
}

// sampleRequests returns requests of all kinds for a populated world.
func sampleRequests() []queue.Request {
	ids := []identity.UUID{fuzzAssigned, fuzzWaiting}
	assigned := journal.Run{ID: fuzzAssigned, Actor: fuzzActor, By: "alice", Node: fuzzActor.Node, Stored: true, Moves: 1, Attempt: 1, Retries: 2}
	failed := assigned
	failed.State = journal.RunFailed
	failed.Moves += queue.ReportVersionStep
	running := failed
	running.State = journal.RunRunning
	schedule := putsSchedule("s", "replace")
	return []queue.Request{
		start(withID(fuzzNew), inGroup, inBatch(fuzzBatch), withKey(2, 2)),
		start(withID(fuzzNew), after(fuzzWaiting, queue.Plan{AfterTree: true, Delay: time.Minute, ExpiresIn: time.Hour})),
		wants(fuzzActor, 2),
		returns(assigned),
		renews(assigned),
		cancels(fuzzWaiting),
		cancelsAll(fuzzBatch, "alice"),
		cancelsTree(fuzzAssigned),
		start(withID(fuzzNew), withKey(1, 1), looksUp),
		start(withID(fuzzNew), withKey(2, 2), inBatch(fuzzBatch), under(fuzzAssigned), atNode(fuzzActor)),
		&queue.Exchange{Node: fuzzActor.Node, States: []journal.RunRecord{{Run: running}}, Seen: new(queue.Position)},
		lacks(assigned),
		schedule,
		onSchedule(queue.RunSchedule),
		onSchedule(queue.RemoveSchedule),
		&queue.Exchange{Node: fuzzActor.Node, Ended: []journal.RunRecord{{Run: failed}}, IsUnsure: true},
		&queue.Part{ID: fuzzNew, Data: []byte("part"), Earlier: ids},
		queue.Fetch{Part: fuzzNew},
		(&queue.Content{Run: fuzzAssigned, Data: []byte("part")}).Pieces(fuzzActor.Node.UUID)[0],
		queue.FetchPiece{Run: fuzzAssigned},
		&queue.Await{Run: fuzzWaiting, Attached: true, Gateway: "g", Left: queue.Vanished},
		queue.Declare{Pools: []queue.Pool{{Name: "farm", Node: "a", Endpoints: []string{"job"}, Allow: []string{"alice"}, MaxQueued: 3}}},
		queue.Declare{Schedules: &queue.Declared{Node: fuzzActor.Node, Pools: map[string][]queue.Schedule{"farm": {*schedule.Put}}}},
		&queue.BatchChange{ID: fuzzBatch, Limit: new(1), Paused: new(true)},
		queue.Release{Batch: fuzzBatch},
		&queue.Size{Batch: fuzzBatch, Owner: "alice", Jobs: 3},
		shares(fuzzAssigned, fuzzWaiting),
		&queue.Loss{Node: fuzzActor.Node.UUID, How: "has ended"},
		&queue.Gone{Node: fuzzActor.Node},
		queue.Waiters{{Run: fuzzWaiting, Subqueue: queue.Subqueue{Actor: "farm", Owner: "alice"}, Batch: fuzzBatch, Wanted: "job"}},
		queue.Forecast(ids),
		queue.StatusQuery{},
		declaresInGo(fuzzActor, "alice"),
	}
}

// deliver passes messages through the decoder of a dispatcher, and into one round.
func (w *world) deliver(messages ...[]byte) {
	d := &Dispatcher{cfg: w.cfg}
	d.cfg.Gone = func(queue.Gone, func(queue.Answer)) {}
	in := &inbox{calls: make(chan *call, len(messages))}
	d.inbox.Store(in)
	for _, data := range messages {
		d.receive(queue.Subject(d.cfg.Realm, fuzzActor.Node.UUID), "reply", data)
	}
	if len(in.calls) > 0 {
		w.step(in.gather(<-in.calls), false)
	}
}

// goesOn checks that this term and the next one serve the queue, and that the store can read what they commit.
func (w *world) goesOn() {
	for range 2 {
		w.pass(time.Hour)
		w.expect(0, wants(fuzzActor, 3))
		w.expect(0, queue.StatusQuery{})
		w.expect(0, onSchedule(queue.ListSchedules))
		w.newTerm()
	}
	for id, e := range w.entries {
		var read store.Entry
		if err := store.Unmarshal(store.Marshal(e), &read); err != nil || !read.IsValid() || read.ID() != id {
			w.Fatalf("the entry %+v is read as %+v, %v", e, read, err)
		}
	}
}

// Each request comes twice, around a valid one in the same round.
func FuzzRequest_leavesTheQueueWorking(f *testing.F) {
	samples := sampleRequests()
	for i, r := range samples {
		f.Add(encode(r), uint8(i+1))
	}
	f.Fuzz(func(t *testing.T, data []byte, other uint8) {
		if _, _, err := queue.DecodeRequest(data); err != nil {
			return // Most mutations end here, and need no world.
		}
		inWorld(t, func(w *world) {
			w.populate()
			w.deliver(data, encode(samples[int(other)%len(samples)]), data)
			w.goesOn()
		})
	})
}

// fieldsOf returns v, and all values within it that can be set.
func fieldsOf(v reflect.Value) []reflect.Value {
	if !v.CanSet() {
		return nil
	}
	all := []reflect.Value{v}
	switch v.Kind() {
	case reflect.Pointer:
		all = append(all, fieldsOf(v.Elem())...)
	case reflect.Struct:
		for _, field := range v.Fields() {
			all = append(all, fieldsOf(field)...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, fieldsOf(v.Index(i))...)
		}
	}
	return all
}

// setOdd gives v an extreme value, or one that belongs elsewhere in the world. n chooses it.
func setOdd(v reflect.Value, n int) {
	number := []int64{0, 1, 3, -1, 1 << 40, 1<<63 - 1, -1 << 63}[n%7]
	switch {
	case n%9 == 0:
		v.SetZero()
	case v.Type() == reflect.TypeFor[identity.UUID]():
		v.Set(reflect.ValueOf(fixedID(byte(n % 7))))
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(number, 0)))
	case v.CanInt():
		v.SetInt(number)
	case v.CanUint():
		v.SetUint(uint64(number))
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.Kind() == reflect.String:
		v.SetString([]string{"alice", "farm", "g", journal.RunQueued, journal.RunLost, "put", "\xff/"}[n%7])
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.Append(reflect.AppendSlice(v, v), reflect.Zero(v.Type().Elem())))
	}
}

// Few mutations of bytes yield a request. So here, each pair of bytes in edits changes one field of a valid request.
func FuzzFields_leaveTheQueueWorking(f *testing.F) {
	for i := range sampleRequests() {
		f.Add(uint8(i), uint8(i+2), []byte{byte(i + 5), 1, byte(3*i + 9), 5})
	}
	f.Fuzz(func(t *testing.T, first, other uint8, edits []byte) {
		inWorld(t, func(w *world) {
			samples := sampleRequests()
			sample := reflect.ValueOf(samples[int(first)%len(samples)])
			edited := reflect.New(sample.Type()).Elem()
			edited.Set(sample)
			for i := 1; i < min(len(edits), 16); i += 2 {
				fields := fieldsOf(edited)
				setOdd(fields[int(edits[i-1])%len(fields)], int(edits[i]))
			}
			w.populate()
			r := edited.Interface().(queue.Request)
			w.deliver(encode(r), encode(samples[int(other)%len(samples)]), encode(r))
			w.goesOn()
		})
	})
}

// The patch overwrites a part of the real notes of one kind.
func FuzzNote_leavesTheQueueWorking(f *testing.F) {
	for kind := store.NotePart; kind <= store.NoteMachine; kind++ {
		f.Add(uint8(kind), uint16(0), []byte{0xa0})
		f.Add(uint8(kind), uint16(1), []byte{0x17})
	}
	f.Fuzz(func(t *testing.T, kind uint8, offset uint16, patch []byte) {
		inWorld(t, func(w *world) {
			w.populate()
			damaged := store.NoteKind(kind) % (store.NoteMachine + 1)
			for _, e := range w.entries {
				if n := e.Note; n != nil && n.Kind == damaged && len(n.Data) > 0 {
					copy(n.Data[int(offset)%len(n.Data):], patch)
				}
			}
			w.put(&store.Entry{Note: &store.Note{ID: fuzzNew, Kind: damaged, Data: patch}})
			w.newTerm()
			w.ask(w.ends(*w.run(fuzzAssigned), journal.RunFailed))
			w.goesOn()
		})
	})
}
