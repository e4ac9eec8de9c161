package staying

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// A world is a cluster in a bubble.
type world struct {
	t       *testing.T
	broker  *transport.Memory
	servers []*Server
	abort   chan struct{}
}

func newWorld(t *testing.T, servers int) *world {
	t.Helper()
	w := &world{t: t, broker: transport.NewMemory(), abort: make(chan struct{})}
	for i := range servers {
		s, err := Serve(ServerConfig{
			Bus: w.connect(), Realm: "r", Name: fmt.Sprint(i), Servers: func() int { return servers }, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		w.servers = append(w.servers, s)
	}
	return w
}

func (w *world) connect() transport.Bus {
	bus := w.broker.Attach()
	w.t.Cleanup(func() { _ = bus.Close() })
	return bus
}

// stopNode lets a node with that grace stop. It holds names for as long as it saves.
func (w *world) stopNode(grace, saves time.Duration, isProgram bool) *Notifier {
	begun := time.Now()
	n := &Notifier{Bus: w.connect(), Realm: "r", Node: identity.New(), HoldsNames: func() bool { return time.Since(begun) < saves }}
	n.Begin(begun.Add(grace), isProgram)
	w.t.Cleanup(n.End)
	synctest.Wait()
	return n
}

// stopServers stops the first servers together, and returns for how many seconds each has stayed, the shortest first.
func (w *world) stopServers(count int) []int {
	begun, seconds := time.Now(), make([]int, count)
	var wg sync.WaitGroup
	for i, s := range w.servers[:count] {
		wg.Go(func() {
			s.Stay(w.abort)
			seconds[i] = int(time.Since(begun).Round(time.Second).Seconds())
		})
	}
	wg.Wait()
	slices.Sort(seconds)
	return seconds
}

func TestStay(t *testing.T) {
	t.Parallel()
	const s = time.Second
	saving := func(w *world) { w.stopNode(time.Minute, 27*s, false) }
	hasStopped := func(w *world) { w.stopNode(time.Minute, 0, true).End(); synctest.Wait() }
	signaledLater := func(w *world) {
		hasStopped(w)
		later := &Notifier{Bus: w.connect(), Realm: "r", Node: identity.New(), HoldsNames: func() bool { return true }}
		time.AfterFunc(2*s, func() { later.Begin(time.Now().Add(20*s), false) })
		w.t.Cleanup(later.End)
	}
	for name, tt := range map[string]struct {
		servers, stopping int
		nodes             func(*world)
		want              int // The longest stay in seconds.
	}{
		"no node stops":              {3, 3, func(*world) {}, 0},
		"a rolling update":           {3, 1, hasStopped, 0},
		"the other copies are gone":  {3, 1, func(w *world) { hasStopped(w); w.servers[1].Close(); w.servers[2].Close() }, 0},
		"one of two copies restarts": {2, 1, hasStopped, 0},
		"the third copy runs on":     {3, 2, hasStopped, 3},
		"its signal comes later":     {3, 2, signaledLater, 22},
		"a node has no names":        {1, 1, func(w *world) { w.stopNode(time.Minute, 0, false) }, 0},
		"the only server":            {1, 1, saving, 27},
		"one of two servers":         {2, 1, saving, 27},
		"one of three servers":       {3, 1, saving, 0},
		"two of three servers":       {3, 2, saving, 27},
		"two of five servers":        {5, 2, saving, 0},
		"a node outlasts its grace":  {1, 1, func(w *world) { w.stopNode(20*s, time.Hour, false) }, 20},
		"the longer of two graces":   {1, 1, func(w *world) { w.stopNode(40*s, time.Hour, false); w.stopNode(20*s, time.Hour, false) }, 40},
		"a program has no names":     {1, 1, func(w *world) { time.AfterFunc(9*s, w.stopNode(time.Minute, 0, true).End) }, 9},
		"a node is killed":           {1, 1, func(w *world) { _ = w.stopNode(time.Minute, time.Hour, false).Bus.Close() }, 5},
		"a second signal":            {1, 1, func(w *world) { saving(w); time.AfterFunc(3*s, func() { close(w.abort) }) }, 3},
		"a close follows the drain":  {1, 1, func(w *world) { w.stopNode(8*s, time.Hour, false).Begin(time.Time{}, false) }, 8},
		"an operator cuts the grace": {1, 1, func(w *world) {
			n := w.stopNode(time.Hour, time.Hour, false)
			time.AfterFunc(s, func() { n.Begin(time.Now().Add(s), false) })
		}, 2},
		"nodes stop one after another": {1, 1, func(w *world) {
			w.stopNode(30*s, 20*s, false)
			later := &Notifier{Bus: w.connect(), Realm: "r", Node: identity.New(), HoldsNames: func() bool { return true }}
			time.AfterFunc(15*s, func() { later.Begin(time.Now().Add(time.Hour), false) })
			w.t.Cleanup(later.End)
		}, 30},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, tt.servers)
				tt.nodes(w)
				if got := w.stopServers(tt.stopping); got[len(got)-1] != tt.want {
					t.Errorf("the servers have stayed for %v seconds, want %d at most, and for one", got, tt.want)
				}
			})
		})
	}
}

func TestStay_aMajorityRemainsIfAllStopTogether(t *testing.T) {
	t.Parallel()
	for range 20 { // The order of the servers differs.
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			w.stopNode(time.Minute, 7*time.Second, false)
			if got := w.stopServers(3); got[1] != 7 {
				t.Errorf("the servers have stayed for %v seconds, want 7 for two of them", got)
			}
		})
	}
}
