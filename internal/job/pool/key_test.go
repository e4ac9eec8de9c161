//go:build unix

package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

const (
	keyPID   = cluster.Func[any, int]("pid")
	keyShell = cluster.Func[string, string]("sh")
)

// A keyFixture is a cluster whose nodes may have a pool with PerKey that is called "s".
type keyFixture struct {
	*testing.T
	*simcluster.Cluster
	ctx context.Context
}

func openKeys(t *testing.T) *keyFixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	cfg := cluster.Config{CancelGrace: patience, LinkTimeout: patience}
	return &keyFixture{t, simcluster.New(t, simcluster.Options{Config: cfg}), ctx}
}

// host gives n the pool.
func (s *keyFixture) host(n *cluster.Node, cfg Config) *Keyed {
	s.Helper()
	cfg.Name, cfg.PerKey = "s", true
	k, err := NewKeyed(cfg, nil, new(sync.Map))
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		_ = k.Close(now, errors.New("the test is over")) // Only survivors are an error.
	})
	if _, err := n.Internal(door.Key{}).AddKind(s.ctx, k.Kind()); err != nil {
		s.Fatal(err)
	}
	return k
}

func (s *keyFixture) pid(ctx context.Context, p *cluster.Portal) int {
	s.Helper()
	pid, err := keyPID.Call(ctx, p, nil)
	if err != nil {
		s.Fatal(err)
	}
	return pid
}

func (s *keyFixture) sh(ctx context.Context, p *cluster.Portal, script string) string {
	s.Helper()
	out, err := keyShell.Call(ctx, p, script)
	if err != nil {
		s.Fatal(err)
	}
	return strings.TrimSpace(out)
}

func (s *keyFixture) await(what string, check func() bool) {
	s.Helper()
	for !check() {
		if s.ctx.Err() != nil {
			s.Fatalf("%s: not after %v", what, patience)
		}
		<-time.After(pollEvery)
	}
}

// hold begins a job of an endpoint that sends its pid, and returns that. end cancels the job and returns its error.
func (s *keyFixture) hold(p *cluster.Portal, endpoint string) (pid int, end func() error) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	pids, ended := make(chan int, 1), make(chan error, 1)
	go func() {
		defer close(pids)
		_, err := cluster.Task[any, any, any, int, any](endpoint).Open(ctx, p, nil, func(ctx context.Context, c *cluster.Parent[any, int, any], _ any) error {
			for pid, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				pids <- pid
			}
			return nil
		})
		ended <- err
	}()
	return <-pids, sync.OnceValue(func() error { cancel(); return <-ended })
}

func TestKeyed_eachKeyHasOneWorkerInTheCluster(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	a, b := s.Node("a"), s.Node("b")
	cfg := Config{SharedKeys: true, Tmp: true}.as("worker")
	onA, onB := s.host(a, cfg), s.host(b, cfg)
	if got := onA.Stats().Started + onB.Stats().Started; got != 0 {
		t.Errorf("%d workers have started before a call", got)
	}
	var wg sync.WaitGroup
	pids := make([]int, 8)
	for i := range pids {
		wg.Go(func() { pids[i], _ = keyPID.Call(s.ctx, []*cluster.Node{a, b}[i%2].Entity("s", "a b/ü"), nil) })
	}
	wg.Wait()
	p := a.Entity("s", "a b/ü")
	for _, pid := range pids {
		if want := s.pid(s.ctx, p); pid != want {
			t.Errorf("a call got the worker %d, want %d", pid, want)
		}
	}
	if got, want := s.sh(s.ctx, p, `echo kept >$TMPDIR/f; echo "$TANDEM_KEY,$TANDEM_KEY_OWNER"`), "a%20b%2F%C3%BC,"; got != want {
		t.Errorf("key and owner = %q, want %q", got, want)
	}
	if got := s.sh(s.ctx, p, "cat $TMPDIR/f"); got != "kept" {
		t.Errorf("the file of an earlier job has %q", got)
	}
	if s.pid(s.ctx, b.Entity("s", "other")) == pids[0] {
		t.Error("two keys share a worker")
	}
	if x, y := onA.Stats(), onB.Stats(); x.Started+y.Started != 2 || x.Idle+y.Idle != 2 {
		t.Errorf("stats = %+v and %+v, want two idle workers", x, y)
	}
}

func TestKeyed_ownersHaveTheirOwnKeys(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	n := s.Node("a")
	k := s.host(n, Config{Allow: []string{"alice", "bob"}}.as("worker"))
	as := func(name string) context.Context { return n.Internal(door.Key{}).As(s.ctx, name, identity.New()) }
	p := n.Entity("s", "k")
	if alice := s.pid(as("alice"), p); alice == s.pid(as("bob"), p) || alice != s.pid(as("alice/agent"), p) {
		t.Error("workers do not follow the owners")
	}
	if got := s.sh(as("bob"), p, `echo "$TANDEM_KEY,$TANDEM_KEY_OWNER"`); got != "k,bob" {
		t.Errorf("key and owner = %q, want k,bob", got)
	}
	if _, err := keyPID.Call(as("eve"), p, nil); !jobs.IsNotAllowed(err) || k.Stats().Started != 2 {
		t.Errorf("eve got %v, and %d workers have started; want a refusal and 2", err, k.Stats().Started)
	}
}

func TestKeyed_theKeysOfAnOwnerNeedAProvedName(t *testing.T) {
	t.Parallel()
	refuse := func(context.Context) error { return &queue.RefusedError{Refusal: queue.ForeignName} }
	for _, isShared := range []bool{false, true} {
		s := openKeys(t)
		n := s.Node("a")
		s.host(n, Config{SharedKeys: isShared, CheckCaller: refuse}.as("worker"))
		_, err := keyPID.Call(n.Internal(door.Key{}).As(s.ctx, "alice", identity.New()), n.Entity("s", "k"), nil)
		if (err == nil) != isShared || jobs.IsNotAllowed(err) == isShared {
			t.Errorf("with shared keys %t, a caller without proof got %v", isShared, err)
		}
	}
}

func TestKeyed_jobsWaitInOrderAndOutliveTheWorker(t *testing.T) {
	t.Parallel()
	for _, endpoint := range []string{"wait", "stubborn"} {
		t.Run(endpoint, func(t *testing.T) {
			t.Parallel()
			s := openKeys(t)
			n := s.Node("a")
			k := s.host(n, Config{Keep: new(true), Queue: 3, Ladder: Ladder{Ask: patience}}.as("worker"))
			p, file := n.Entity("s", "k"), filepath.Join(t.TempDir(), "log")
			first, end := s.hold(p, endpoint)
			var wg sync.WaitGroup
			for i := range 4 {
				wg.Go(func() {
					if _, err := keyShell.Call(s.ctx, p, fmt.Sprintf("echo %d >>%s", i, file)); err != nil {
						t.Errorf("job %d: %v", i, err)
					}
				})
				s.await("the job waits", func() bool { return k.Stats().Queued == i+1 })
			}
			if _, err := keyPID.Call(s.ctx, p, nil); !errors.Is(err, cluster.ErrBusy) {
				t.Errorf("a job beyond the queue got %v, want ErrBusy", err)
			}
			if endpoint == "stubborn" {
				_ = syscall.Kill(first, syscall.SIGKILL)
			}
			_ = end()
			wg.Wait()
			if got, _ := os.ReadFile(file); string(got) != "0\n1\n2\n3\n" {
				t.Errorf("the jobs ran as %q", got)
			}
			if isKept := s.pid(s.ctx, p) == first; isKept != (endpoint == "wait") {
				t.Errorf("the worker was kept: %v", isKept)
			}
		})
	}
}

func TestKeyed_theEndOfTheWorkerEndsTheEntity(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	a, b := s.Node("a"), s.Node("b")
	k := s.host(a, Config{SharedKeys: true, Ladder: Ladder{Ask: 10 * time.Millisecond, Interrupt: -1, Terminate: -1}}.as("worker"))
	p, last := b.Entity("s", "k"), uint64(0)
	for what, end := range map[string]func(pid int){
		"a crash": func(int) {
			_, err := cluster.Func[int, int]("exit").Call(s.ctx, p, 3)
			if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != "process_exit" || !strings.Contains(r.Message, "the state of entity:s:k is gone") {
				t.Errorf("exit = %v, want process_exit, and that the state is gone", err)
			}
		},
		"an ignored cancel":  func(int) { _, end := s.hold(p, "stubborn"); _ = end() },
		"a death while idle": func(pid int) { _ = syscall.Kill(pid, syscall.SIGKILL) },
		"a cancel by name":   func(int) { _ = p.Cancel(s.ctx, nil) },
	} {
		pid := s.pid(s.ctx, p)
		fence, _ := strconv.ParseUint(s.sh(s.ctx, p, "echo $TANDEM_FENCE"), 10, 64)
		if fence <= last {
			t.Errorf("the fence %d follows %d", fence, last)
		}
		last = fence
		actor, err := b.Find(s.ctx, "entity:s:k")
		if err != nil {
			t.Fatal(err)
		}
		end(pid)
		_ = actor.Wait(s.ctx)
		if s.ctx.Err() != nil {
			t.Fatalf("the entity has outlived %s", what)
		}
		if s.pid(s.ctx, p) == pid || !dead(pid) {
			t.Errorf("after %s, the worker %d still lives", what, pid)
		}
	}
	if got := k.Stats(); got.Started != 5 || got.Failed != 2 {
		t.Errorf("stats = %+v, want 5 starts and 2 failures", got)
	}
}

func TestKeyed_theNameIsKeptUntilAllProcessesHaveEnded(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	a, b := s.Node("a"), s.Node("b")
	// The shell outlasts its worker, and takes a moment to end.
	cfg := Config{Command: []string{"sh", "-c", `trap "" INT TERM; SHELL_PID=$$ "$0"; exec sleep 1000`, os.Args[0]}, Env: map[string]string{role: "worker"}, SharedKeys: true}
	cfg.Ladder = Ladder{Ask: 500 * time.Millisecond, Interrupt: -1, Terminate: -1}
	s.host(a, cfg)
	p := b.Entity("s", "k")
	shell, _ := strconv.Atoi(s.sh(s.ctx, p, "echo $SHELL_PID"))
	s.host(b, cfg)
	if err := p.Cancel(s.ctx, nil); err != nil || shell == 0 {
		t.Fatalf("Cancel = %v; the shell is %d", err, shell)
	}
	s.pid(s.ctx, p)
	if !dead(shell) {
		t.Error("the next worker runs beside a process of the last")
	}
}

func TestKeyed_anIdleKeyEndsWithItsProcesses(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	n := s.Start(cluster.Config{Name: "a", CancelGrace: patience, Heartbeat: 100 * time.Millisecond, LinkTimeout: time.Second})
	k := s.host(n, Config{IdleTimeout: 50 * time.Millisecond}.as("worker"))
	var worker, child int
	if _, err := fmt.Sscan(s.sh(s.ctx, n.Entity("s", "k"), "sleep 1000 >&- 2>&- & echo $PPID $!"), &worker, &child); err != nil {
		t.Fatal(err)
	}
	s.await("the processes end", func() bool { now := k.Stats(); return dead(worker) && dead(child) && now.Idle+now.Dying == 0 })
}

func TestKeyed_theLongestIdleKeyMakesRoom(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	n := s.Node("a")
	s.host(n, Config{Workers: 2}.as("worker"))
	pid := func(key string) int { return s.pid(s.ctx, n.Entity("s", key)) }
	x, y := pid("x"), pid("y")
	pid("z")
	s.await("x ends", func() bool { return dead(x) })
	if pid("y") != y {
		t.Error("y has ended, too")
	}
}

func TestKeyed_aKeyLeavesANodeWhoseWorkerCannotStart(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	a := s.Node("a")
	broken := s.host(a, Config{}.as("broken"))
	for range downAfter {
		if _, err := keyPID.Call(s.ctx, a.Entity("s", "k"), nil); !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "no module named torch") {
			t.Fatalf("got %v, want ErrBusy with the output of the worker", err)
		}
	}
	if !broken.Stats().Down {
		t.Error("the pool is not down")
	}
	b := s.Node("b")
	s.host(b, Config{}.as("worker"))
	for key := range 6 {
		s.pid(s.ctx, b.Entity("s", strconv.Itoa(key)))
	}
}

func TestKeyed_aDrainWaitsForAStream(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	a, b := s.Start(cluster.Config{Name: "a", CancelGrace: 50 * time.Millisecond, LinkTimeout: patience}), s.Node("b")
	cfg := Config{SharedKeys: true}.as("worker")
	s.host(a, cfg)
	p := b.Entity("s", "k")
	first, drained := s.pid(s.ctx, p), make(chan error, 1)
	sum, err := cluster.Task[any, any, int, int, int]("sum").Open(s.ctx, p, nil, func(ctx context.Context, c *cluster.Parent[int, int, int], _ any) error {
		s.host(b, cfg)
		go func() { drained <- a.Drain(s.ctx) }()
		<-time.After(time.Second) // Far longer than the grace of a task.
		if err := c.Send(ctx, 7); err != nil {
			return err
		}
		for _, err := range c.All(ctx) {
			return err
		}
		return nil
	})
	if sum != 7 || err != nil {
		t.Fatalf("sum = %d, %v", sum, err)
	}
	if err := <-drained; err != nil || !dead(first) || s.pid(s.ctx, p) == first {
		t.Errorf("Drain = %v; the worker is dead: %v", err, dead(first))
	}
}

func TestKeyed_aLostLeaseKillsAtOnce(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	a := s.Start(cluster.Config{Name: "a", CancelGrace: patience, LinkTimeout: patience, Lease: time.Second})
	s.host(a, Config{Ladder: Ladder{Ask: time.Hour}}.as("worker"))
	var pid int
	s.await("a job runs", func() bool { // On a busy machine, so short a lease may be lost early.
		var end func() error
		pid, end = s.hold(a.Entity("s", "k"), "stubborn")
		t.Cleanup(func() { _ = end() })
		return pid != 0
	})
	s.Partition(a)
	s.await("the worker is killed", func() bool { return dead(pid) })
}

func TestConfig_perKeyRefusesWhatMakesNoSense(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[string]Config{
		"shared_keys: ":     {SharedKeys: true},
		"protocol: with":    {PerKey: true, Protocol: Lines},
		"concurrency: with": {PerKey: true, Concurrency: 2},
		"slots: with":       {PerKey: true, Slots: []map[string]string{{}}},
		"recycle: with":     {PerKey: true, Recycle: Recycle{Jobs: 1}},
		"fair, per_owner: ": {PerKey: true, Fair: true},
		"at most 5m":        {PerKey: true, StartTimeout: time.Hour},
		"sets TANDEM_KEY":   {PerKey: true, Env: map[string]string{"TANDEM_KEY": "x"}},
	} {
		cfg.Command = []string{"sh"}
		if err := cfg.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Check = %v, want %q", err, want)
		}
	}
}
