//go:build linux

package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// weigh returns the checksum of what it gets.
const weigh = cluster.Func[[]byte, uint32]("weigh")

const (
	largeValue = 50_000_000
	smallCalls = time.Millisecond // Between two of them.
)

// While a large value passes between two processes, small calls and cancels go on, and the receiver
// holds less than four times the value. A value over the limit is refused. With -v the test shows how
// long calls and cancels take, which depends on the machine.
func TestLongLarge_besideSmallCalls(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	r := serve(t)
	far := r.peer("far", "sleeper")
	p, err := r.join("near").WaitFor(t.Context(), "sleeper")
	if err != nil {
		t.Fatal(err)
	}
	value := bytes.Repeat([]byte("large "), largeValue/6)
	beside(t, p, "nothing", func() error {
		<-time.After(time.Second)
		return nil
	})
	beside(t, p, "a value of 50 MB", func() error {
		start := time.Now()
		sum, err := weigh.Call(t.Context(), p, value)
		if sum != crc32.ChecksumIEEE(value) {
			err = errors.Join(err, errors.New("another value has arrived"))
		}
		t.Logf("50 MB take %v; %s", time.Since(start).Round(time.Millisecond), loadavg())
		return err
	})
	if peak := far.peak(); peak > 4*largeValue {
		t.Errorf("the receiver took %d MB for a value of 50", peak/1e6)
	} else {
		t.Logf("the receiver took %d MB", peak/1e6)
	}
	start := time.Now()
	if _, err := weigh.Call(t.Context(), p, make([]byte, 2*largeValue)); !errors.As(err, new(*cluster.TooLarge)) {
		t.Errorf("100 MB: got %v, want a TooLarge", err)
	}
	t.Logf("100 MB are refused after %v", time.Since(start).Round(time.Millisecond))
}

// beside makes small calls to p and cancels tasks there while f runs. None may fail.
func beside(t *testing.T, p *cluster.Portal, what string, f func() error) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var all sync.WaitGroup
	calls, cancels := &times{t: t, what: "calls"}, &times{t: t, what: "cancels"}
	all.Go(func() {
		for tick := time.Tick(smallCalls); ctx.Err() == nil; <-tick {
			all.Go(func() {
				calls.add(time.Now(), func() error {
					sum, err := weigh.Call(t.Context(), p, []byte("small"))
					if err == nil && sum != crc32.ChecksumIEEE([]byte("small")) {
						err = errors.New("another value has arrived")
					}
					return err
				}())
			})
		}
	})
	all.Go(func() {
		for ctx.Err() == nil {
			var start time.Time
			_, err := sleep.Open(t.Context(), p, cluster.None{}, func(ctx context.Context, c *cluster.Parent[cluster.None, cluster.None, cluster.None], _ string) error {
				start = time.Now()
				c.Cancel(ctx, nil)
				<-ctx.Done()
				return nil
			})
			cancels.add(start, err)
		}
	})
	if err := f(); err != nil {
		t.Error(err)
	}
	stop()
	all.Wait()
	t.Logf("beside %s: %v; %v", what, calls, cancels)
}

// times are how long things of one kind have taken.
type times struct {
	t    *testing.T
	what string

	mu  sync.Mutex // Guards all.
	all []time.Duration
}

func (s *times) add(start time.Time, err error) {
	took := time.Since(start)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, took)
	if err != nil {
		s.t.Errorf("%s: %v", s.what, err)
	}
}

// String returns how many there were, and the median and the 99th percentile.
func (s *times) String() string {
	slices.Sort(s.all)
	at := func(percent int) time.Duration { return s.all[(len(s.all)-1)*percent/100].Round(10 * time.Microsecond) }
	return fmt.Sprintf("%d %s, p50 %v, p99 %v", len(s.all), s.what, at(50), at(99))
}

// peak returns the most memory that the process has had, in bytes.
func (p *program) peak() int {
	p.t.Helper()
	return peakOf(p.t, p.cmd.Process.Pid)
}

func peakOf(t *testing.T, pid int) (size int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, hwm, _ := bytes.Cut(status, []byte("VmHWM:"))
	if _, err := fmt.Fscan(bytes.NewReader(hwm), &size); err != nil {
		t.Fatal(err)
	}
	return size << 10
}
