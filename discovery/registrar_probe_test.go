package discovery

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// slowBrokers answer after a delay, with the subscriptions that they had when they were asked.
type slowBrokers struct {
	delay    time.Duration
	held     sync.Map // by subject
	searches atomic.Int64
}

func (b *slowBrokers) Holds(ctx context.Context, subject string) (holds, known bool) {
	b.searches.Add(1)
	_, holds = b.held.Load(subject)
	select {
	case <-time.After(b.delay):
		return holds, true
	case <-ctx.Done():
		return false, false
	}
}

// probeNow starts one step's probes of nodes.
func (r *testRegistrar) probeNow(nodes []*testNode) {
	r.onLoop(func() {
		for _, n := range nodes {
			r.core.requestProbe(r.core.instances[n.id.UUID])
		}
	})
	r.submit(input{tick: r.tickInfo()})
}

// subscribers starts a registrar and n nodes that the brokers see.
func (w *world) subscribers(b *slowBrokers, n int) (r *testRegistrar, nodes []*testNode) {
	r = w.registrarOf(RegistrarConfig{Oracle: b})
	for i := range n {
		nodes = append(nodes, w.node(fmt.Sprint("n", i)))
		b.held.Store(r.subjects.Probe(nodes[i].id.UUID), true)
	}
	wait(5*time.Second + time.Millisecond) // No tick or heartbeat is due now.
	return r, nodes
}

func TestProbe_asksNoBrokerAboutNodesThatAnswer(t *testing.T) {
	inBubble(t, func(w *world) {
		var b slowBrokers
		r, nodes := w.subscribers(&b, 3)
		before := r.bus.requests.Load()
		r.probeNow(nodes)
		wait(time.Second)
		if probes, asked := r.bus.requests.Load()-before, b.searches.Load(); probes != 3 || asked > 0 {
			w.Errorf("%d probes have caused %d questions, want 3 and none", probes, asked)
		}
	})
}

func TestProbe_refusedSecondTryDoesNotMakeAHeldNodeAbsent(t *testing.T) {
	inBubble(t, func(w *world) {
		b := slowBrokers{delay: 100 * time.Millisecond}
		r, nodes := w.subscribers(&b, 1)
		nodes[0].bus.frozen.Store(true)
		time.AfterFunc(probeWait/2, nodes[0].kill)
		res := r.runProbe(probe{node: nodes[0].id, tries: probeTries})
		if !res.noResponders || res.seenBy != sourceBrokers {
			w.Errorf("the result is %+v, want a refusal of a node that a broker sees", res)
		}
	})
}

// The limits are the virtual times of a registrar that asks the brokers as soon as a probe begins.
func TestProbe_verdictsDoNotWaitForTheLaterQuestion(t *testing.T) {
	const ms = time.Millisecond
	const slow, mute = 290 * ms, time.Hour
	for _, tt := range []struct {
		fault                   string
		delay, suspect, evicted time.Duration
	}{
		{"killed", 0, 1600 * ms, 2200 * ms},
		{"killed", slow, 1890 * ms, 2790 * ms},
		{"killed", mute, 1900 * ms, 2800 * ms},
		{"frozen", 0, 2200 * ms, 14200 * ms},
		{"frozen", slow, 2200 * ms, 14200 * ms},
		{"frozen", mute, 2200 * ms, 14200 * ms},
		{"cut", 0, 2200 * ms, 3700 * ms},
		{"cut", slow, 2200 * ms, 3700 * ms},
		{"cut", mute, 2200 * ms, 14200 * ms},
	} {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(size, " ", tt.fault, " ", tt.delay), func(t *testing.T) {
				inBubble(t, func(w *world) {
					b := slowBrokers{delay: tt.delay}
					r, nodes := w.subscribers(&b, 4*size) // The failure of a quarter is no mass failure.
					events := r.Watch()
					defer events.Close()
					began := time.Now()
					for _, n := range nodes[:size] {
						switch tt.fault {
						case "killed":
							n.kill()
						case "frozen":
							n.bus.frozen.Store(true)
							continue
						case "cut": // Probes time out, and the brokers do not have the node.
							n.bus.silent.Store(true)
						}
						b.held.Delete(r.subjects.Probe(n.id.UUID))
					}
					limits := map[EventType]time.Duration{EventNodeSuspect: tt.suspect, EventNodeEvicted: tt.evicted}
					for evicted := make(map[identity.UUID]bool); len(evicted) < size; {
						e := <-events.Events()
						if took := e.Time.Sub(began); took > limits[e.Type] {
							w.Errorf("%d %s, brokers take %v: %s after %v, want at most %v", size, tt.fault, tt.delay, e.Type, took, limits[e.Type])
						}
						if e.Type == EventNodeEvicted {
							evicted[e.Node.UUID] = true
						}
					}
				})
			})
		}
	}
}
