package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A fleet is a registry whose nodes answer as the test says. Each actor whose name begins with "pool" is a pool at
// which one job waits.
type fleet struct {
	Registrar
	watch *poolWatch

	mu       sync.Mutex
	nodes    []discovery.NodeRecord
	actors   []discovery.Record
	asked    map[string]int
	reports  map[string]*work.Actors // By node.
	isFrozen map[string]bool
	queueErr error
	notReady error
}

func inFleet(t *testing.T, test func(t *testing.T, f *fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{asked: make(map[string]int), isFrozen: make(map[string]bool)}
		f.watch = newPoolWatch(&Config{Registrar: f, Pools: f.pools, GlanceAtQueue: f.glance, Ready: f.ready})
		var wg sync.WaitGroup
		defer wg.Wait()
		defer f.watch.stop()
		wg.Go(f.watch.sample)
		time.Sleep(sampleEvery / 2) // The test acts between samples.
		test(t, f)
	})
}

func (f *fleet) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fleet) spawn(node, name string) {
	f.change(func() {
		i := slices.IndexFunc(f.nodes, func(n discovery.NodeRecord) bool { return n.Node.Name == node })
		if i < 0 {
			i, f.nodes = len(f.nodes), append(f.nodes, discovery.NodeRecord{Node: identity.NodeID{Name: node, UUID: identity.New()}, State: discovery.StateUp})
		}
		actor := identity.ActorID{Name: name, UUID: identity.New(), Node: f.nodes[i].Node}
		f.actors = append(f.actors, discovery.Record{Entry: discovery.Entry{Actor: actor, Seq: uint64(len(f.actors) + 1)}})
	})
}

func (f *fleet) Status() (s discovery.Status) {
	f.change(func() { s.Events = uint64(len(f.actors)) })
	return s
}

func (f *fleet) Nodes() (nodes []discovery.NodeRecord) {
	f.change(func() { nodes = slices.Clone(f.nodes) })
	return nodes
}

func (f *fleet) List(q discovery.Query) (actors []discovery.Record) {
	f.change(func() { actors = slices.Clone(f.actors) })
	return slices.DeleteFunc(actors, func(r discovery.Record) bool { return q.NoEntities && actorname.IsEntity(r.Actor.Name) })
}

func (f *fleet) ready() (err error) {
	f.change(func() { err = f.notReady })
	return err
}

func (f *fleet) glance(context.Context) (s queue.Status, err error) {
	f.change(func() { err = f.queueErr })
	return s, err
}

func (f *fleet) pools(ctx context.Context, node identity.UUID, _ string) (loads []journal.PoolLoad, actors *work.Actors, err error) {
	isFrozen := false
	f.change(func() {
		name := f.nodes[slices.IndexFunc(f.nodes, func(n discovery.NodeRecord) bool { return n.Node.UUID == node })].Node.Name
		f.asked[name]++
		isFrozen, actors = f.isFrozen[name], cmp.Or(f.reports[name], new(work.Actors))
		for _, a := range f.actors {
			if a.Actor.Node.UUID == node && strings.HasPrefix(a.Actor.Name, "pool") {
				loads = append(loads, journal.PoolLoad{Pool: journal.Pool{Actor: a.Actor}, Work: work.Pool{Waiting: 1}})
			}
		}
	})
	if isFrozen {
		<-ctx.Done()
		return nil, nil, ctx.Err()
	}
	return loads, actors, nil
}

// askedDuring returns how often each node is asked during do.
func (f *fleet) askedDuring(do func()) (asked map[string]int) {
	f.change(func() { clear(f.asked) })
	do()
	f.change(func() { asked = maps.Clone(f.asked) })
	return asked
}

func TestPoolWatch_asksOnlyNodesThatMayHaveTheName(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spawn("a", "pool1")
		f.spawn("b", "greeter")
		f.spawn("b", "pool2")
		f.spawn("c", "entity:k:1")
		if got := f.askedDuring(func() { time.Sleep(6 * sampleEvery) }); !maps.Equal(got, map[string]int{"a": 6, "b": 6}) {
			t.Errorf("in a minute: %v, want each sample from the nodes with actors other than entities", got)
		}
		if got := f.askedDuring(func() { f.watch.collect("pool2", f.glance) }); !maps.Equal(got, map[string]int{"b": 1}) {
			t.Errorf("for one name: %v, want only its node", got)
		}
	})
}

func TestPoolWatch_leavesGapsWhereItKnowsNothing(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spawn("a", "pool")
		f.spawn("b", "pool")
		begun := time.Now()
		for _, change := range []func(){
			func() {},
			func() { f.isFrozen["a"] = true },
			func() { f.nodes[1].State = discovery.StateSuspect },
			func() { f.nodes[0].State, f.nodes[1].State = discovery.StateEvicted, discovery.StateUp },
			func() { f.queueErr = queue.ErrNoDispatcher },
			func() { f.queueErr = queue.ErrNoQueue },
			func() { f.notReady = errors.New("it is starting") },
		} {
			f.change(change)
			time.Sleep(sampleEvery)
		}
		var got []string
		for _, s := range f.watch.withHistory(nil, "pool", "")[0].History {
			got = append(got, fmt.Sprint(int(s.Time.Sub(begun)/sampleEvery), ":", s.Waiting, " ", s.Partial))
		}
		if want := []string{"0:2 false", "1:1 true", "3:1 false", "5:1 false"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestPoolWatch_hearsAllOf200NodesThoughHalfAreFrozen(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		for i := range 200 {
			f.spawn(fmt.Sprint(i), "pool")
			f.change(func() { f.isFrozen[fmt.Sprint(i)] = i < 100 })
		}
		if s := f.watch.collect("", f.glance); len(s.pools) != 100 || len(s.silent) != 100 {
			t.Errorf("%d pools and %d silent nodes, want 100 of each", len(s.pools), len(s.silent))
		}
	})
}

func TestPoolWatch_sharesAnswersForASecond(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		calls := 0
		describe := func() Pools { calls++; return Pools{} }
		for _, name := range []string{"a", "a", "b", "a"} {
			f.watch.shared(name, describe)
		}
		time.Sleep(pollAge)
		f.watch.shared("a", describe)
		if calls != 3 {
			t.Errorf("%d surveys, want 3", calls)
		}
	})
}

func TestSumPools(t *testing.T) {
	t.Parallel()
	now := time.Now()
	today := journal.PoolLoad{Pool: journal.Pool{Waiting: 9, Running: 2, Busy: 1}, Work: work.Pool{Waiting: 2, Waits: []work.Wait{{Age: 5 * time.Second}}}}
	queued := &queue.Queue{Waiting: 4, Running: 1, Oldest: now.Add(-3 * time.Second)}
	for _, c := range []struct {
		pools []journal.PoolLoad
		queue *queue.Queue
		want  string // Waiting, running and seconds.
	}{
		{[]journal.PoolLoad{{}}, nil, "0 0 0"},
		{[]journal.PoolLoad{today, today}, queued, "8 4 5"},
		{nil, queued, "4 1 3"},
	} {
		sum, wait := sumPools(c.pools, c.queue, now), "unknown"
		if sum.WaitSeconds != nil {
			wait = fmt.Sprint(*sum.WaitSeconds)
		}
		if got := fmt.Sprintf("%d %d %s", sum.Waiting, sum.Running, wait); got != c.want {
			t.Errorf("%+v and %+v: got %q, want %q", c.pools, c.queue, got, c.want)
		}
	}
}

func TestPools_answerWithoutAQueueAndRefuseBadInput(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	if resp, body := w.get("GET", "/v1/pools?name=none&history=true"); resp.StatusCode != 200 || !strings.Contains(body, `"pools":[],"queue_error":"`) {
		t.Errorf("an unknown name: %s, %s", resp.Status, body)
	}
	for _, query := range []string{"history=maybe", "name=" + strings.Repeat("x", 256)} {
		if resp, body := w.get("GET", "/v1/pools?"+query); resp.StatusCode != 422 {
			t.Errorf("%s: %s, %s", query, resp.Status, body)
		}
	}
}
