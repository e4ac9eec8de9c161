package directory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// A fixedRegistry has nodes and actors that never change.
type fixedRegistry struct {
	items      []Item
	completeAt time.Time
}

func (r fixedRegistry) where(is func(Item) bool) []Item {
	return slices.DeleteFunc(slices.SortedFunc(slices.Values(r.items), compareIDs), func(i Item) bool { return !is(i) })
}

func (r fixedRegistry) IsComplete() bool { return !time.Now().Before(r.completeAt) }

func (r fixedRegistry) Nodes() []Item { return r.where(Item.isNode) }

func (r fixedRegistry) Node(id identity.NodeID) Item {
	return append(r.where(func(i Item) bool { return i.Node == id }), Item{Node: id, State: Unknown})[0]
}

func (r fixedRegistry) Actors(node identity.NodeID, f Filter, after identity.UUID) []Item {
	return r.where(func(i Item) bool {
		return i.Node == node && f.HasName(i.Name) && bytes.Compare(i.Actor[:], after[:]) > 0
	})
}

func newNode(name string) Item {
	return Item{Node: identity.NodeID{Name: name, UUID: identity.New()}, State: Up}
}

func newActor(node Item, name string) Item {
	return Item{Node: node.Node, Actor: identity.New(), Name: name, State: Up}
}

func (i Item) in(state, reason string) Item {
	i.State, i.Reason = state, reason
	return i
}

type world struct {
	*testing.T
	memory *transport.Memory
	client Client
}

func inWorld(t *testing.T, f func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, memory: transport.NewMemory()}
		w.client.Bus = w.attach()
		f(w)
	})
}

func (w *world) attach() *transport.MemoryBus {
	bus := w.memory.Attach()
	w.Cleanup(func() { _ = bus.Close() })
	return bus
}

// serve starts a registrar whose pages have two items.
func (w *world) serve(r fixedRegistry) (*Log, *transport.MemoryBus) {
	s, bus := &Server{ID: identity.New(), Registry: r, Log: new(Log), PageBytes: 200}, w.attach()
	stop, err := s.Serve(w.Context(), bus, "")
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(stop)
	return s.Log, bus
}

// watch returns a function that checks what the watch has yielded since its last call.
func (w *world) watch(f Filter) (want func(...Item)) {
	items := make(chan Item, 100)
	var wg sync.WaitGroup
	w.Cleanup(wg.Wait)
	wg.Go(func() {
		if err := w.client.Watch(w.Context(), f, func(i Item) bool { items <- i; return true }); !errors.Is(err, context.Canceled) {
			w.Errorf("the watch has ended with %v", err)
		}
	})
	return func(want ...Item) {
		w.Helper()
		time.Sleep(time.Minute)
		var got []Item
		for len(items) > 0 {
			got = append(got, <-items)
		}
		if !slices.Equal(got, want) {
			w.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestList_getsAllPagesDespiteLoss(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		var nodes, actors []Item
		for n := range 7 {
			nodes = append(nodes, newNode(fmt.Sprint(n)))
			for a := range n {
				actors = append(actors, newActor(nodes[n], fmt.Sprint(n, a)))
			}
		}
		for range 3 {
			w.serve(fixedRegistry{items: append(slices.Concat(nodes, actors), newNode("dead").in(Evicted, ""))})
		}
		w.memory.SetFaults(transport.Fault{Drop: 0.1})
		for f, want := range map[Filter][]Item{{}: nodes, {Actors: true}: actors} {
			if got, err := w.client.List(w.Context(), f); err != nil || !slices.Equal(got, want) {
				w.Errorf("List(%+v) = %v, %v, want %v", f, got, err, want)
			}
		}
	})
}

func TestList_takesNoIncompleteList(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.serve(fixedRegistry{completeAt: time.Now().Add(listTimeout * 3 / 2)})
		for _, want := range []error{fault.ErrUnreachable, nil} {
			if _, err := w.client.List(w.Context(), Filter{}); !errors.Is(err, want) {
				w.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

func TestWatch_yieldsTheDifferenceAtAnotherRegistrar(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		a, b := newNode("a"), newNode("b")
		ends, lost := newActor(a, "ends"), newActor(b, "lost")
		stays, comes := newActor(a, "stays"), newActor(a, "comes")
		_, first := w.serve(fixedRegistry{items: []Item{a, b, ends, lost, stays}})
		wantNodes, wantActors := w.watch(Filter{}), w.watch(Filter{Actors: true})
		wantNodes(a, b)
		wantActors(ends, lost, stays)
		first.Kill()
		wantActors()
		log, _ := w.serve(fixedRegistry{items: []Item{a, b.in(Evicted, "silent"), stays, comes}})
		wantNodes(b.in(Evicted, "silent"))
		wantActors(ends.in(Left, reasonMissed), lost.in(Evicted, "silent"), comes)

		w.serve(fixedRegistry{}) // It must not answer for the other one.
		log.Add(stays)
		log.Add(a.in(Suspect, "late"))
		log.Add(a)
		wantActors(comes.in(Suspect, "late"), stays.in(Suspect, "late"), comes, stays)
	})
}

func TestLog_knowsWhenChangesAreMissing(t *testing.T) {
	t.Parallel()
	var l Log
	first := l.end()
	for range maxChanges + 1 {
		l.Add(Item{})
	}
	end := l.end()
	for index, want := range map[uint64]bool{first: false, first + 1: true, end: true, end + 1: false} {
		if _, _, ok := l.since(index); ok != want {
			t.Errorf("since(%d) is ok: %v", index, ok)
		}
	}
	l.Reset()
	if _, _, ok := l.since(end); ok {
		t.Error("a reset goes unnoticed")
	}
}

func FuzzMessages(f *testing.F) {
	node := newNode("a")
	f.Add(encode(answer{Items: []Item{node}}))
	for kind := range askNodes + 1 {
		f.Add(encode(request{Kind: kind, After: node, Nodes: []identity.NodeID{node.Node}}))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // No request waits.
		s := &Server{Registry: fixedRegistry{items: []Item{node, newActor(node, "x")}}, Log: new(Log)}
		s.handle(ctx, data)
		if a, err := decodeAnswer(data); err == nil {
			newView(Filter{Actors: true}).apply(a.Items)
		}
	})
}

func TestView_dropsANodeThatNoRegistrarKnows(t *testing.T) {
	t.Parallel()
	v, a := newView(Filter{}), newNode("a")
	if news := v.apply([]Item{a, a.in(Unknown, "")}); len(news) != 2 || len(v.byNode) != 0 {
		t.Errorf("the view reports %v, and keeps %v", news, v.byNode)
	}
}
