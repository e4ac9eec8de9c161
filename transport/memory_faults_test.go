package transport_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

// A faulty is a test fixture: two buses on a Memory of their own, in a bubble.
type faulty struct {
	*testing.T
	memory *transport.Memory
	a, b   *transport.MemoryBus

	mu  sync.Mutex // guards got
	got []arrival  // of b, on subject s
}

type arrival struct {
	n  int
	at time.Duration // since the start
}

func inFaulty(t *testing.T, seed uint64, f func(w *faulty)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { // Fails if a goroutine is left.
		w := &faulty{T: t, memory: transport.NewMemory()}
		w.memory.Seed(seed)
		w.a, w.b = w.attach(), w.attach()
		start := time.Now()
		_, err := w.b.Subscribe("s", "", func(_, _ string, data []byte) {
			n, _ := strconv.Atoi(string(data))
			w.mu.Lock()
			defer w.mu.Unlock()
			w.got = append(w.got, arrival{n, time.Since(start)})
		})
		if err != nil {
			t.Fatal(err)
		}
		f(w)
	})
}

func (w *faulty) attach() *transport.MemoryBus {
	bus := w.memory.Attach()
	w.Cleanup(func() { _ = bus.Close() })
	return bus
}

// send publishes the numbers from low to below high on s.
func (w *faulty) send(low, high int) {
	w.Helper()
	for n := low; n < high; n++ {
		bustest.Publish(w.T, w.a, "s", "", strconv.Itoa(n))
	}
}

// arrived waits until d has passed and returns what b has got.
func (w *faulty) arrived(d time.Duration) (numbers []int) {
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.got {
		numbers = append(numbers, m.n)
	}
	return numbers
}

func (w *faulty) want(d time.Duration, want ...int) {
	w.Helper()
	if got := w.arrived(d); !slices.Equal(got, want) {
		w.Errorf("arrived: %v, want %v", got, want)
	}
}

// numbers returns low to below high.
func numbers(low, high int) (all []int) {
	for n := low; n < high; n++ {
		all = append(all, n)
	}
	return all
}

func isRoughly(got uint64, want, tolerance int) bool {
	return int(got) > want-tolerance && int(got) < want+tolerance
}

func TestFault_dropLosesItsShare(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFault(w.a, w.b, transport.Fault{Drop: 0.3})
		w.send(0, 10_000)
		got, stats := w.arrived(0), w.memory.FaultStats()
		if !isRoughly(stats.Dropped, 3000, 200) || len(got)+int(stats.Dropped) != 10_000 || !slices.IsSorted(got) {
			w.Errorf("%d of 10000 arrived, in order: %v; %+v", len(got), slices.IsSorted(got), stats)
		}
	})
}

func TestFault_duplicateRepeatsItsShare(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFault(w.a, w.b, transport.Fault{Duplicate: 0.3})
		w.send(0, 10_000)
		got, stats := w.arrived(0), w.memory.FaultStats()
		once := slices.Compact(slices.Clone(got))
		if !isRoughly(stats.Duplicated, 3000, 200) || len(got)-10_000 != int(stats.Duplicated) || !slices.Equal(once, numbers(0, 10_000)) {
			w.Errorf("%d arrived, %d once, of 10000; %+v", len(got), len(once), stats)
		}
	})
}

func TestFault_reorderHoldsBackBehindThree(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFault(w.a, w.b, transport.Fault{Reorder: 0.3})
		w.send(0, 10_000)
		got := w.arrived(time.Second)
		overtaken := make([]int, len(got))
		for i, n := range got {
			for _, earlier := range got[max(0, i-10):i] {
				if earlier > n {
					overtaken[n]++
				}
			}
		}
		if slices.IsSorted(got) || slices.Max(overtaken) != 3 {
			w.Errorf("overtaken by up to %d, want 3", slices.Max(overtaken))
		}
		slices.Sort(got)
		if stats := w.memory.FaultStats(); !isRoughly(stats.Reordered, 3000, 200) || !slices.Equal(got, numbers(0, 10_000)) {
			w.Errorf("%d of 10000 arrived; %+v", len(got), stats)
		}
	})
}

func TestFault_reorderedArrivesWithoutASuccessor(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFault(w.a, w.b, transport.Fault{Reorder: 1, Delay: time.Second})
		w.send(0, 1)
		w.want(time.Second + 49*time.Millisecond)
		w.want(time.Millisecond, 0)
	})
}

func TestFault_delayKeepsOrder(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		const (
			delay  = 200 * time.Millisecond
			jitter = 100 * time.Millisecond
			every  = 10 * time.Millisecond
		)
		w.memory.SetFault(w.a, w.b, transport.Fault{Delay: delay, Jitter: jitter})
		for n := range 1000 {
			w.send(n, n+1)
			time.Sleep(every)
		}
		w.want(time.Second, numbers(0, 1000)...)
		first, last := delay+jitter, time.Duration(0)
		for _, m := range w.got {
			took := m.at - time.Duration(m.n)*every
			first, last = min(first, took), max(last, took)
		}
		if first < delay || first > delay+jitter/4 || last > delay+jitter || last < delay+jitter*3/4 {
			w.Errorf("messages took from %v to %v, want %v to %v", first, last, delay, delay+jitter)
		}
	})
}

func TestFault_changeDeliversMessagesInFlight(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFault(w.a, w.b, transport.Fault{Delay: time.Hour})
		w.send(0, 10)
		w.want(time.Minute)
		w.memory.SetFault(w.a, w.b, transport.Fault{})
		w.send(10, 20)
		w.want(0, numbers(0, 20)...)
	})
}

// The same seed gives the same faults, even while other buses send.
func TestFault_decisionsFollowFromSeed(t *testing.T) {
	mix := transport.Fault{Drop: 0.1, Duplicate: 0.1, Reorder: 0.1, Jitter: 10 * time.Millisecond}
	run := func(seed uint64, disturb bool) (got []arrival) {
		inFaulty(t, seed, func(w *faulty) {
			w.memory.SetFaults(mix)
			other := w.attach()
			for n := range 2000 {
				if disturb {
					bustest.Publish(w.T, other, "s", "", "-1")
					bustest.Publish(w.T, w.b, "s", "", "-1")
				}
				w.send(n, n+1)
				time.Sleep(400 * time.Microsecond)
			}
			w.arrived(time.Second)
			got = slices.DeleteFunc(w.got, func(m arrival) bool { return m.n < 0 })
		})
		return got
	}
	first := run(7, false)
	if again := run(7, true); !slices.Equal(first, again) {
		t.Error("the same seed decided otherwise")
	}
	if other := run(8, false); slices.Equal(first, other) {
		t.Error("another seed decided the same")
	}
}

// The random generators of different directions must not produce the same sequence.
func TestFault_directionsAreIndependent(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFaults(transport.Fault{Drop: 0.5})
		const pairs, messages = 40, 64
		fates := make(map[uint64]bool)
		meet := func(from, to *transport.MemoryBus) {
			var decision atomic.Uint64
			unsubscribe, err := to.Subscribe("many", "", func(_, _ string, data []byte) { decision.Or(1 << data[0]) })
			if err != nil {
				w.Fatal(err)
			}
			for n := range messages {
				bustest.Publish(w.T, from, "many", "", string([]byte{byte(n)}))
			}
			synctest.Wait()
			unsubscribe()
			fates[decision.Load()] = true
		}
		for range pairs / 2 {
			bus := w.attach()
			meet(w.a, bus)
			meet(bus, w.a)
		}
		if len(fates) != pairs {
			w.Errorf("%d directions met %d fates", pairs, len(fates))
		}
	})
}

func TestFault_setFaultsAppliesToLaterBuses(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFaults(transport.Fault{Drop: 1})
		late := w.attach()
		bustest.Publish(w.T, late, "s", "", "1")
		w.send(0, 1)
		bustest.Publish(w.T, w.b, "s", "", "2") // To itself.
		w.want(0, 2)
		w.memory.SetFaults(transport.Fault{})
		bustest.Publish(w.T, late, "s", "", "3")
		w.want(0, 2, 3)
	})
}

func TestFault_isBounded(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFault(w.a, w.b, transport.Fault{Delay: time.Second})
		data := make([]byte, 1<<20) // 63 of them fit 64 MiB with their subjects.
		for range 70 {
			bustest.Publish(w.T, w.a, "s", "", string(data))
		}
		if n := w.b.Dropped(); n != 7 {
			w.Errorf("Dropped() = %d, want 7", n)
		}
		if got := w.arrived(time.Second); len(got) != 63 {
			w.Errorf("%d arrived, want 63", len(got))
		}
		w.send(0, 1) // There is room again.
		if got := w.arrived(time.Second); len(got) != 64 {
			w.Errorf("%d arrived, want 64", len(got))
		}
	})
}

func TestFault_closeWaitsForNothing(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFaults(transport.Fault{Delay: time.Hour, Reorder: 0.5})
		w.send(0, 100)
		start := time.Now()
		if err := w.b.Close(); err != nil || time.Since(start) != 0 {
			w.Errorf("Close() = %v after %v", err, time.Since(start))
		}
		if stats := w.memory.FaultStats(); stats.Lost != 100 {
			w.Errorf("%+v, want 100 lost", stats)
		}
	})
}

func TestFault_senderMayLeave(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFaults(transport.Fault{Delay: time.Second})
		w.send(0, 3)
		w.a.Kill()
		w.want(time.Second, 0, 1, 2)
	})
}

func TestFault_closeForgetsDetachedBuses(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFaults(transport.Fault{Delay: time.Hour})
		w.send(0, 3)
		w.a.Kill()
		start := time.Now()
		if err := w.b.Close(); err != nil || time.Since(start) != 0 {
			w.Errorf("Close() = %v after %v", err, time.Since(start))
		}
	})
}

func TestFault_noRespondersNoticesAreNotAffected_H23(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		w.memory.SetFault(w.a, w.a, transport.Fault{Drop: 1})
		if _, err := w.a.Request(testkit.Soon(w), "nobody", nil); !errors.Is(err, fault.ErrUnreachable) {
			w.Errorf("Request() = %v, want %v", err, fault.ErrUnreachable)
		}
	})
}

func TestFault_unsetDoesNotAllocate(t *testing.T) {
	memory := transport.NewMemory()
	a, b := memory.Attach(), memory.Attach()
	defer a.Close()
	defer b.Close()
	memory.SetFaults(transport.Fault{Drop: 1})
	memory.SetFaults(transport.Fault{})
	data := make([]byte, 100)
	if n := testing.AllocsPerRun(1000, func() { _ = a.Publish("nobody", "", data) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestMemory_cutIsOneWayAndSilent(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		notices, back := bustest.Subscribe(w.T, w.a, "notice", ""), bustest.Subscribe(w.T, w.a, "back", "")
		w.memory.SetFault(w.a, w.b, transport.Fault{Delay: time.Second})
		w.send(0, 1) // This message is in flight, and is lost too.
		w.memory.Cut(w.a, w.b)
		bustest.Publish(w.T, w.a, "s", "notice", "1")
		bustest.Publish(w.T, w.b, "back", "", "x")
		w.want(time.Minute)
		if len(notices) != 0 || len(back) != 1 {
			w.Errorf("%d notices and %d messages the other way, want 0 and 1", len(notices), len(back))
		}
		w.memory.Heal(w.a, w.b)
		w.send(2, 3)
		w.memory.Heal(w.a, w.b) // Nothing is cut: nothing is lost.
		w.want(time.Second - 1) // The fault is still there.
		w.want(1, 2)
		if stats := w.memory.FaultStats(); stats.Lost != 2 {
			w.Errorf("%+v, want 2 lost", stats)
		}
	})
}

func TestMemory_cutRequestEndsWithItsContext(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		bustest.Echo(w.T, w.b, "echo")
		w.memory.Cut(w.b, w.a) // The answer is lost.
		ctx, stop := context.WithTimeout(w.Context(), time.Second)
		defer stop()
		if _, err := w.a.Request(ctx, "echo", nil); !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("Request() = %v, want %v", err, context.DeadlineExceeded)
		}
	})
}

func TestMemory_stalledBusReadsLater(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		bustest.Echo(w.T, w.a, "echo")
		w.b.Stall()
		w.b.Stall()
		w.send(0, 100)
		ctx, stop := context.WithTimeout(w.Context(), time.Second)
		defer stop()
		if _, err := w.b.Request(ctx, "echo", nil); !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("Request() = %v, want %v", err, context.DeadlineExceeded)
		}
		w.want(time.Minute)
		w.b.Release()
		w.b.Release()
		w.want(0, numbers(0, 100)...)
		if _, err := w.b.Request(testkit.Soon(w), "echo", nil); err != nil {
			w.Errorf("Request() = %v after Release", err)
		}
		w.b.Stall() // Close ends it.
		w.send(100, 101)
		synctest.Wait() // Its reader has it.
		_ = w.b.Close()
		w.want(0, numbers(0, 100)...)
	})
}

func TestMemory_killedBusIsGone(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		_, err := w.b.Subscribe("die", "", func(string, string, []byte) { w.b.Kill() })
		if err != nil {
			w.Fatal(err)
		}
		bustest.Publish(w.T, w.a, "die", "", "")
		synctest.Wait()
		if _, err := w.a.Request(testkit.Soon(w), "s", nil); !errors.Is(err, fault.ErrUnreachable) {
			w.Errorf("Request() = %v, want %v", err, fault.ErrUnreachable)
		}
		if err := w.b.Publish("s", "", nil); !errors.Is(err, fault.ErrClosed) || !errors.Is(w.b.Err(), fault.ErrClosed) {
			w.Errorf("Publish() = %v, Err() = %v, want %v", err, w.b.Err(), fault.ErrClosed)
		}
		w.memory.Cut(w.a, w.b) // Cutting a killed bus does nothing.
		w.b.Disconnect()
		w.want(0)
	})
}

func TestMemory_disconnectedBusComesBack_H18(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		bustest.Echo(w.T, w.a, "echo")
		w.memory.SetFault(w.a, w.b, transport.Fault{Delay: time.Second})
		w.send(0, 1) // This message is in flight, and is lost.
		w.b.Disconnect()
		_, requestErr := w.b.Request(testkit.Soon(w), "echo", nil)
		for act, err := range map[string]error{
			"publish": w.b.Publish("s", "", nil),
			"request": requestErr,
			"flush":   w.b.Flush(testkit.Soon(w)),
			"err":     w.b.Err(),
		} {
			if !errors.Is(err, transport.ErrDisconnected) {
				w.Errorf("%s = %v, want %v", act, err, transport.ErrDisconnected)
			}
		}
		if _, err := w.a.Request(testkit.Soon(w), "s", nil); !errors.Is(err, fault.ErrUnreachable) {
			w.Errorf("Request() to it = %v, want %v", err, fault.ErrUnreachable)
		}
		more := listenDown(w.T, w.b, "more")
		w.b.Reconnect()
		w.send(2, 3)
		bustest.Publish(w.T, w.a, "more", "", "")
		w.want(2*time.Second, 2)
		if err := w.b.Err(); err != nil || len(more) != 1 {
			w.Errorf("Err() = %v, %d arrived on a later subscription, want nil and 1", err, len(more))
		}
		if _, err := w.b.Request(testkit.Soon(w), "echo", nil); err != nil {
			w.Errorf("Request() = %v", err)
		}
	})
}

// listenDown is like bustest.Subscribe, for a bus that may be disconnected.
func listenDown(t *testing.T, bus transport.Bus, subject string) <-chan struct{} {
	t.Helper()
	got := make(chan struct{}, 10)
	if _, err := bus.Subscribe(subject, "", func(string, string, []byte) { got <- struct{}{} }); err != nil {
		t.Fatal(err)
	}
	return got
}

// A disconnected member of a queue group gets no messages, so a request does not go to a registrar that is cut off.
func TestMemory_queueSkipsDisconnected(t *testing.T) {
	inFaulty(t, 1, func(w *faulty) {
		for _, bus := range []*transport.MemoryBus{w.a, w.b} {
			if _, err := bus.Subscribe("work", "q", func(_, reply string, _ []byte) { _ = bus.Publish(reply, "", nil) }); err != nil {
				w.Fatal(err)
			}
		}
		w.b.Disconnect()
		for range 10 {
			if _, err := w.a.Request(testkit.Soon(w), "work", nil); err != nil {
				w.Errorf("Request() = %v", err)
			}
		}
	})
}
