package topic

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// tell sends records as one side of a task.
func tell(ctx context.Context, side *driver.Side, records ...record) error {
	return writeRecords(bufio.NewWriter(&byteStream{ctx: ctx, side: side}), records)
}

func TestFeed_answersItsOpener(t *testing.T) {
	inWorld(t, func(w world) {
		a, b := w.node("a"), w.node("b")
		a.publish("1")
		found, err := b.hub().lister.list(w.Context(), publisherPrefix+news)
		if err != nil || len(found) != 1 {
			w.Fatalf("the list of publishers is %v, %v", found, err)
		}
		open := func(topic string, publisher identity.ActorID, records ...record) error {
			m := member{hub: b.hub(), topic: topic}
			return m.open(w.Context(), publisher, openFeed, identity.New(), func(ctx context.Context, task *driver.Parent) error {
				return tell(ctx, &task.Side, append(records, record{kind: mark})...)
			})
		}
		if err := open(news, found[0], record{kind: addKey, id: 1, data: make([]byte, maxKey)}, record{kind: 99}); err != nil {
			w.Errorf("a reader of a later release that leaves in order got %v", err)
		}
		for what, r := range map[string]record{
			"a key that is too long":             {kind: addKey, id: 1, data: make([]byte, maxKey+1)},
			"the receipt of a value never given": {kind: mark, number: 1},
		} {
			if err := open(news, found[0], r); err == nil || !strings.Contains(err.Error(), errMalformed.Error()) {
				w.Errorf("%s got %v", what, err)
			}
		}
		earlier := found[0]
		earlier.UUID = identity.New()
		w.wantError(open(news, earlier), fault.ErrNotFound)
		w.wantError(open("weather", found[0]), fault.ErrNotFound)
	})
}

// A reader may have a million keys, and confirms each batch of values.
func TestFeed_confirmationCostsNoVisitToTheKeys(t *testing.T) {
	t.Parallel()
	f := &feed{publisher: new(publisher)}
	for range 2 {
		if err := f.apply(t.Context(), &record{kind: mark}); err != nil {
			t.Fatal(err)
		}
		f.routes = map[uint64]*route{1: nil} // A visit would panic.
	}
}

// A script plays a publisher.
type script struct {
	id    identity.ActorID
	serve func(ctx context.Context, task *driver.Child) error
}

var _ engine.Topics = script{}

func (s script) Serve(ctx context.Context, task *driver.Child, _ []byte) error {
	return s.serve(ctx, task)
}
func (s script) EntryName(identity.UUID) string { return s.id.Name }
func (script) Work() []work.Actor               { return nil }
func (script) Flush()                           {}
func (script) Close()                           {}

func (n *testNode) play(serve func(ctx context.Context, task *driver.Child) error) {
	id := identity.ActorID{Name: publisherPrefix + news, UUID: identity.New(), Node: n.ID.Node}
	n.Topics.Set(script{id, serve})
	n.w.must(n.Registry.Register(n.w.Context(), id, nil))
}

// A publisher takes any other end for the loss of its last values.
func TestSource_endsItsStreamInOrderAfterTheLastRecord(t *testing.T) {
	inWorld(t, func(w world) {
		ends := make(chan error, 1)
		w.node("a").play(func(ctx context.Context, task *driver.Child) error {
			id := identity.New()
			err := errors.Join(task.Send(ctx, actorcontext.Started, id[:]), tell(ctx, &task.Side, record{kind: lastRecord, age: never}))
			if err == nil {
				_, err = io.Copy(io.Discard, &byteStream{ctx: ctx, side: &task.Side})
			}
			ends <- err
			return nil
		})
		w.node("b").read()(time.Second, "")
		w.wantError(<-ends, errStreamEnded)
	})
}

func TestSource_skipsRepeatsAndCountsWhatIsMissing(t *testing.T) {
	inWorld(t, func(w world) {
		subscribed := make(chan struct{})
		w.node("a").play(func(ctx context.Context, task *driver.Child) error {
			id := identity.New()
			if err := task.Send(ctx, actorcontext.Started, id[:]); err != nil {
				return err
			}
			<-subscribed
			value := func(key, number uint64) record {
				return record{kind: keyValue, id: key, number: number, data: fmt.Append(nil, number)}
			}
			const read, givenUp = 1, 2
			return tell(ctx, &task.Side, value(read, 1), value(read, 1), value(givenUp, 2), value(read, 4), value(read, 3), record{kind: lastRecord})
		})
		expect := w.node("b").read()
		close(subscribed)
		expect(time.Second, "1 -2 4")
	})
}

func TestSource_doubtsAPublisherThatNamesNoFeed(t *testing.T) {
	inWorld(t, func(w world) {
		w.node("a").play(func(ctx context.Context, task *driver.Child) error {
			return task.Send(ctx, actorcontext.Started, []byte("short"))
		})
		w.node("b").read()(doubtAfter, "-0")
	})
}

// What an ended task took would be lost to the next one.
func TestParty_givesNothingToATaskThatHasEnded(t *testing.T) {
	t.Parallel()
	m := member{hub: &Hub{budget: *newBudget(maxTotal)}}
	f := &feed{publisher: &publisher{member: m}, hasKeys: true}
	f.push(new(route), new(payload))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, p := range []party{f, &source{reader: &reader{member: m}}} {
		if got := p.outgoing(ended, nil); len(got) > 0 {
			t.Errorf("a %T gave %+v", p, got)
		}
	}
	if got := f.outgoing(t.Context(), nil); len(got) != 2 || got[0].kind != keyValue {
		t.Errorf("the next task got %+v, want the value and a mark", got)
	}
}

// A talker always has a record to send. It ends its task when it is asked for the second time.
type talker struct {
	party
	asked int
	stop  func()
}

func (p *talker) outgoing(_ context.Context, into []record) []record {
	p.asked++
	if p.asked > 1 {
		p.stop()
	}
	return append(into, record{kind: mark})
}

// A feed would count what it gives as sent, even its last record.
func TestSend_takesNoMoreRecordsAfterAFailedWrite(t *testing.T) {
	inWorld(t, func(w world) {
		a := w.node("a")
		a.publish("1")
		h := a.hub()
		m, stream := &h.publishers[news].member, new(byteStream)
		w.must(m.open(w.Context(), m.id, announce, identity.New(), func(_ context.Context, task *driver.Parent) error {
			stream.side = &task.Side // It ends with this block.
			return nil
		}))
		ctx, stop := context.WithCancel(w.Context())
		defer stop()
		stream.ctx = ctx
		p := &talker{stop: stop}
		h.send(stream, p)
		if p.asked != 1 {
			w.Errorf("it has asked for records %d times", p.asked)
		}
	})
}
