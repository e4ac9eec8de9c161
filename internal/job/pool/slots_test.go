//go:build linux

package pool

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const infer = cluster.Func[string, int]("infer")

// gpus returns n slots with a device each.
func gpus(n int) (slots []map[string]string) {
	for i := range n {
		slots = append(slots, map[string]string{"GPU": strconv.Itoa(i)})
	}
	return slots
}

// openReady is like open, but waits for all workers. It checks in the end that no two had the same device.
func openReady(t *testing.T, cfg Config) *fixture {
	t.Helper()
	s := open(t, cfg)
	s.await("all workers are ready", func() bool { st := s.pool.Stats(); return st.Idle == st.Workers })
	t.Cleanup(func() {
		if _, err := os.Stat(filepath.Join(cfg.Dir, "shared")); err == nil {
			t.Error("two workers had the same device")
		}
	})
	return s
}

func TestSlots_aReplacementGetsTheDeviceWhenItIsFree(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := openReady(t, model(t, Config{Slots: gpus(2), Queue: -1, Ladder: quick}))
	for slot := range 2 { // The longest idle worker is next, so both get a job.
		if r := s.about(); r.GPU != strconv.Itoa(r.Slot) || slot == 1 && r.Slot == s.about().Slot {
			t.Errorf("the worker is %+v", r)
		}
	}
	other, deaf := s.begin("hold", ""), s.begin("deaf", nil)
	deaf.end(t)
	if r := s.about(); r.PID == deaf.first || r.PID == other.first { // It waits, although the queue has no room.
		t.Errorf("the next job ran in %+v", r)
	}
	other.finish(t)
}

func TestSlots_ofProgramsWithoutAProtocol(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Slots: gpus(2)}.asShell())
	const script = "echo $TANDEM_WORKER_SLOT $GPU"
	held, end := s.hold(script + "; exec sleep 600")
	defer end()
	for range 2 {
		if got, err := s.sh(script); held != "0 0" || got != "1 1" || err != nil {
			t.Errorf("one job has %q, and the other %q, %v", held, got, err)
		}
	}
}

// run200 runs 200 jobs from 8 clients, and returns how many have failed.
func (s *fixture) run200(arg func(job int) string) int {
	var failed atomic.Int64
	var wg sync.WaitGroup
	for client := range 8 {
		wg.Go(func() {
			for n := range 25 {
				if _, err := infer.Call(s.Context(), s.to, arg(client*25+n)); err != nil {
					failed.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return int(failed.Load())
}

func TestHealth_aBrokenDeviceFailsFewJobs(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for _, how := range []string{"fails", "dies"} {
		t.Run(how, func(t *testing.T) {
			cfg := model(t, Config{Slots: gpus(4)})
			s := openReady(t, cfg)
			if err := os.WriteFile(filepath.Join(cfg.Dir, how+"2"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if failed := s.run200(func(int) string { return "" }); failed == 0 || failed > 5 {
				t.Errorf("%d jobs have failed, want 1 to 5", failed)
			}
		})
	}
}

func TestHealth_badJobsReloadNothing(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := openReady(t, model(t, Config{Workers: 4}))
	s.run200(func(int) string { return "fail" })
	s.run200(func(job int) string { return []string{"", "fail"}[job%2] })
	_, err := infer.Call(s.ctx(), s.to, "invalid")
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || !IsBadRequest(err) || r.Message != "the prompt is empty" || r.Stack != "" {
		t.Errorf("a bad request = %v", err)
	}
	if st := s.pool.Stats(); st.Started != 4 {
		t.Errorf("stats = %+v, want the first workers", st)
	}
}

func TestHealth_workersRetireOrStopAnswering(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, model(t, Config{Workers: 1, Ladder: quick, Ping: Ping{Interval: 10 * time.Millisecond, Timeout: 3 * time.Second}}))
	retired, err := infer.Call(s.ctx(), s.to, "retire")
	next := s.about().PID
	if err != nil || next == retired {
		t.Fatalf("worker %d has retired with %v, and the next job ran in %d", retired, err, next)
	}
	if err := syscall.Kill(next, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	s.await("the frozen worker is gone", func() bool { return dead(next) })
	s.about()
}

func TestHealth_aPoolWithoutAWorkerIsDown(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cfg := Config{Workers: 1, Dir: t.TempDir()}.as("worker")
	program, _ := filepath.Abs(cfg.Command[0])
	cfg.Command = []string{"sh", "-c", `if [ -e broken ]; then echo no device >&2; exit 1; fi; exec "$0"`, program}
	s, broken := open(t, cfg), filepath.Join(cfg.Dir, "broken")
	if err := os.WriteFile(broken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, _ = cluster.Func[int, int]("exit").Call(s.ctx(), s.to, 1)
	if _, err := double.Call(s.ctx(), s.to, 1); !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "no device") || !s.pool.Stats().Down {
		t.Errorf("double = %v, stats = %+v", err, s.pool.Stats())
	}
	if err := os.Remove(broken); err != nil {
		t.Fatal(err)
	}
	s.await("it recovers", func() bool { return !s.pool.Stats().Down })
}

func TestIdle_theNextJobStartsAWorker(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, model(t, Config{Workers: 2, Queue: -1, IdleTimeout: 20 * time.Millisecond}))
	for n, spread := range []bool{false, true} {
		s.await("all workers have stopped", func() bool { st := s.pool.Stats(); return st.Asleep == 2 && st.Dying == 0 })
		run := func(p *cluster.Portal) error { _, err := infer.Call(s.ctx(), p, ""); return err }
		var err error
		if spread {
			err = s.far.Spread(s.ctx(), "pool", run)
		} else {
			err = run(s.to)
		}
		if st := s.pool.Stats(); err != nil || st.Started != uint64(3+n) || st.Down {
			t.Errorf("spread: %v: %v, stats = %+v, want one more worker", spread, err, st)
		}
	}
}

func TestStart_namesTheLikelyMistake(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	closes := model(t, Config{Workers: 1})
	closes.Command = []string{closes.Command[0], "-c", `import subprocess, sys; sys.exit(subprocess.call([sys.executable, "model.py"]))`}
	for want, cfg := range map[string]Config{
		"no worker, set protocol: lines":        {Command: []string{"gzip"}},
		"protocol: lines; if it loads slowly":   {Command: []string{"sleep", "600"}, StartTimeout: 50 * time.Millisecond, Ladder: quick},
		"a launcher must pass descriptors 3":    closes,
		"it closed descriptor 4 without saying": {Command: []string{"sh", "-c", "exec sleep 600 3<&- 4>&-"}, Ladder: quick},
	} {
		if _, err := Start(t.Context(), cfg, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start of %q = %v, want %q", cfg.Command, err, want)
		}
	}
}

// withVersion returns c for another version of modelScript.
func (c Config) withVersion(version string) Config {
	c.Env = map[string]string{"VERSION": version}
	return c
}

func TestReload_oldWorkersFinishAndWaitingJobsStay(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, slots := range map[string][]map[string]string{"plain": nil, "devices": gpus(1)} {
		t.Run(name, func(t *testing.T) {
			cfg := model(t, Config{Workers: 1, Slots: slots})
			s := openReady(t, cfg)
			running := s.begin("hold", "")
			waiting := make(chan replica, 1)
			reloaded := make(chan error, 1)
			go func() {
				r, _ := cluster.Func[any, replica]("about").Call(t.Context(), s.to, nil)
				waiting <- r
			}()
			s.await("a job waits", func() bool { return s.pool.Stats().Queued == 1 })
			go func() {
				_, err := s.pool.Reload(t.Context(), cfg.withVersion("2"), nil)
				reloaded <- err
			}()
			if slots != nil { // The new worker needs the device of the old one.
				s.await("the reload has begun", func() bool { s.pool.mu.Lock(); defer s.pool.mu.Unlock(); return s.pool.trialSettings != nil })
				running.finish(t)
			}
			if err, r := testkit.Receive(t, "the reload", reloaded), testkit.Receive(t, "the waiting job", waiting); err != nil || r.Version != "2" {
				t.Errorf("Reload = %v, and the waiting job ran in %+v", err, r)
			}
			if slots == nil {
				running.finish(t)
			}
			s.await("the old worker is gone", func() bool { return dead(running.first) })
			if _, err := s.pool.Reload(s.ctx(), cfg.withVersion("broken"), nil); err == nil || !strings.Contains(err.Error(), "no module named torch") {
				t.Errorf("Reload of a broken program = %v", err)
			}
			if r := s.about(); r.Version != "2" {
				t.Errorf("after a failed reload, the worker is %+v", r)
			}
		})
	}
}

func TestReload_newEndpointsNeedANewActor(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cfg := model(t, Config{Workers: 1})
	s := open(t, cfg)
	running := s.begin("hold", "")
	old, err := s.pool.Reload(s.ctx(), cfg.withVersion("extra"), nil)
	if old == nil || err != nil {
		t.Fatalf("Reload = %v, %v", old, err)
	}
	actor, err := s.near.Spawn(s.ctx(), "pool", s.pool.Endpoints()...)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := cluster.Func[any, string]("extra").Call(s.ctx(), actor, nil); got != "extra" || err != nil {
		t.Errorf("extra = %q, %v", got, err)
	}
	done, cancel := context.WithCancel(t.Context())
	cancel()
	if err := old.Drain(done); err == nil {
		t.Error("the old actor has drained while a job runs")
	}
	if _, err := infer.Call(s.ctx(), s.to, ""); !s.to.Refused(err, cluster.ErrBusy) {
		t.Errorf("a job for the old actor = %v", err)
	}
	running.finish(t)
	if err := old.Drain(s.ctx()); err != nil {
		t.Error(err)
	}
	if _, err := s.pool.Reload(s.ctx(), Config{}.asShell(), nil); !errors.Is(err, ErrProtocolChanged) {
		t.Errorf("Reload with another protocol = %v", err)
	}
}
