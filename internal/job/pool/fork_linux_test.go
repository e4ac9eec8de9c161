package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/process/shim"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

const forking = `
import os, random, signal, subprocess, sys, tempfile, threading, time, worker

PARENT, GPU, SOURCE = os.getpid(), os.environ.get("GPU"), open(__file__, "rb", buffering=0)
tempfile.gettempdir()
print("imported", end="")
exec(os.environ.get("AT_IMPORT", ""))

def pid(job, arg):
    return os.getpid()

def sh(job, script):
    return subprocess.run(script, shell=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout

def value(job, expression):
    return str(eval(expression))

def helper(job, arg):
    return subprocess.run(['sh', '-c', '''` + inherits + `'''], close_fds=False, capture_output=True, text=True).stdout

@worker.stream
def family(job, arg):
    daemon = int(subprocess.check_output("setsid sleep 1000 >/dev/null 2>&1 & echo $!", shell=True))
    for pid in os.getpid(), daemon, os.getppid(), PARENT:
        job.send(pid)
    for _ in job:
        pass

def unruly(job, name):
    daemon = int(subprocess.check_output("setsid sleep 1000 >/dev/null 2>&1 & echo $!", shell=True))
    pids = os.getpid(), daemon, os.getppid()
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    with open("pids", "a") as file:
        print(*pids, file=file)
    os.kill(os.getppid(), getattr(signal, name))
    time.sleep(1000)

worker.serve(pid, sh, value, helper, family, unruly)
`

// forked returns the Config of a pool that forks the script above. atImport is a further statement of its import.
func forked(t *testing.T, atImport string) Config {
	t.Helper()
	cfg := python(t)
	if err := os.WriteFile(filepath.Join(cfg.Dir, "images.py"), []byte(forking), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg.Fork, cfg.Ping.Timeout = true, patience
	cfg.Env = map[string]string{"AT_IMPORT": atImport}
	return cfg
}

const pythonValue = cluster.Func[string, string]("value")

// eval returns the value of an expression in a worker.
func (s *fixture) eval(expression string) string {
	s.Helper()
	text, err := pythonValue.Call(s.ctx(), s.to, expression)
	if err != nil {
		s.Fatalf("%s: %v", expression, err)
	}
	return text
}

// parent returns the process from which the next worker was forked.
func (s *fixture) parent() int {
	pid, _ := strconv.Atoi(s.eval("PARENT"))
	return pid
}

// A family is a running job, and the processes around it.
type family struct {
	*liveJob
	worker, daemon, shim, parent int
}

func (s *fixture) family() family {
	f := family{liveJob: s.begin("family", nil)}
	f.worker = f.first
	for _, pid := range []*int{&f.daemon, &f.shim, &f.parent} {
		*pid = testkit.Receive(s, "a process of the family", f.messages)
	}
	return f
}

func (s *fixture) awaitEnd(f family) {
	s.Helper()
	s.await("the end of a worker's tree", func() bool { return dead(f.worker) && dead(f.daemon) && dead(f.shim) })
}

func TestFork_endsOnlyTheTreeOfAWorker(t *testing.T) {
	t.Parallel()
	cfg := forked(t, "")
	cfg.Workers = 2
	s := openReady(t, cfg)
	s.wantHelperApart()
	other := s.family()
	for name, end := range map[string]func(family){
		"cancel":         func(f family) { f.end(t) },
		"signal: user":   func(f family) { syscall.Kill(f.worker, syscall.SIGUSR1) },
		"signal: killed": func(f family) { syscall.Kill(f.shim, syscall.SIGKILL) },
	} {
		f := s.family()
		if f.parent != other.parent || f.worker == f.parent {
			t.Errorf("the worker %d has the parent %d, want %d", f.worker, f.parent, other.parent)
		}
		end(f)
		if name != "cancel" {
			if err := testkit.Receive(t, "the end of the job", f.ended); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("the job ends with %v, want %s", err, name)
			}
		}
		s.awaitEnd(f)
		s.await("a new worker", func() bool { return s.pool.Stats().Idle == 1 })
		s.eval("1") // After a success, the next failure costs no pause.
	}
	_, err := pythonValue.Call(s.ctx(), s.to, `print("so long", file=sys.stderr) or os._exit(7)`)
	if err == nil || !strings.Contains(err.Error(), "exit status 7: so long") {
		t.Errorf("a worker that exits: %v", err)
	}
	if dead(other.daemon) {
		t.Error("a process of another worker has ended")
	}
	other.finish(t)
}

func TestFork_workersOutlastTheirParent(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		cfg := forked(t, "")
		cfg.Workers, cfg.Recycle.Jobs = 2, 1
		s := openReady(t, cfg)
		f := s.family()
		s.pool.mu.Lock()
		s.pool.config().Ping.Timeout = time.Second // From now on, a slow fork only costs time.
		s.pool.mu.Unlock()
		syscall.Kill(f.parent, signal)
		s.await("a new parent", func() bool { return s.parent() != f.parent && dead(f.parent) })
		if dead(f.worker) || dead(f.daemon) {
			t.Errorf("%v: a worker has ended with its parent", signal)
		}
		f.finish(t)
		s.awaitEnd(f)
	}
}

const forkingNode = "TANDEM_POOL_FORKING" // Makes a test the node which is killed. It names the file for the IDs of its processes.

func TestFork_allDieWithTheNode(t *testing.T) {
	t.Parallel()
	if file := os.Getenv(forkingNode); file != "" {
		f := open(t, forked(t, "")).family()
		os.WriteFile(file, fmt.Appendln(nil, f.worker, f.daemon, f.shim, f.parent), 0o600)
		<-f.ended
		return
	}
	python(t)
	file := filepath.Join(t.TempDir(), "pids")
	node := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	node.Env = append(os.Environ(), forkingNode+"="+file, "TMPDIR="+filepath.Dir(file))
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	var text []byte
	testkit.Eventually(t, "a job", func() bool {
		text, _ = os.ReadFile(file)
		return strings.HasSuffix(string(text), "\n")
	})
	node.Process.Kill()
	node.Wait()
	for word := range strings.FieldsSeq(string(text)) {
		pid, _ := strconv.Atoi(word)
		testkit.Eventually(t, "the end of process "+word, func() bool { return dead(pid) || isZombie(pid) })
	}
}

func TestFork_workersShareNoState(t *testing.T) {
	t.Parallel()
	cfg := forked(t, "random.seed(1); SOURCE.read(1); os.environ['OWN'] = 'kept'")
	cfg.Command[len(cfg.Command)-1] = filepath.Join(cfg.Dir, "images.py")
	cfg.Dir, cfg.Tmp = "", true
	cfg.Recycle.Jobs = 1
	s := open(t, cfg)
	for _, expression := range []string{"random.random()", "tempfile.gettempdir()", "os.getcwd()", "os.getsid(0)", "os.getpgrp()"} {
		if first := s.eval(expression); first == s.eval(expression) {
			t.Errorf("two workers have %s = %s", expression, first)
		}
	}
	const (
		same = `SOURCE.read(6), os.environ["OWN"], worker.slot, job.slot, "TANDEM_WORKER_FORK" in os.environ, ` +
			`signal.getsignal(signal.SIGCHLD) == signal.SIG_DFL, threading.main_thread().native_id == os.getpid()`
		want = "(b'import', 'kept', 0, 0, False, True, True)"
	)
	for range 2 {
		if got := s.eval(same); got != want {
			t.Errorf("%s = %s, want %s", same, got, want)
		}
	}
	got, err := s.printedBy(s.ctx(), "ann", "value", `print("mine")`, func() {})
	if got != [2]string{"mine\n", ""} || err != nil {
		t.Errorf("a job has printed %q: %v", got, err)
	}
}

func TestFork_workersHaveTheirOwnFiles(t *testing.T) {
	t.Parallel()
	cfg := forked(t, `
import fcntl, logging, resource
LOCK, FOLDER, OUT, NOTES = open("lock", "a"), os.open(".", os.O_RDONLY), os.dup(1), open("notes", "a")
NOTES.write("import;")
logging.basicConfig(filename="log", filemode="w", format="%(message)s")
resource.setrlimit(resource.RLIMIT_AS, (500 << 20, resource.getrlimit(resource.RLIMIT_AS)[1]))`)
	cfg.Workers = 2
	s := openReady(t, cfg)
	const use = `logging.error("a"), NOTES.write("job;"), NOTES.flush(), os.path.sameopenfile(OUT, 1), resource.getrlimit(resource.RLIMIT_AS)[0] >> 20`
	const lock = `fcntl.flock(%s, fcntl.LOCK_EX | fcntl.LOCK_NB)`
	other := s.family()
	s.eval(use)
	s.eval(fmt.Sprintf(lock+","+lock, "LOCK", "FOLDER"))
	holder := s.family()
	other.finish(t)
	if got := s.eval(use); !strings.HasSuffix(got, "True, 500)") {
		t.Errorf("%s = %s", use, got)
	}
	for _, file := range []string{"LOCK", "FOLDER"} {
		if _, err := pythonValue.Call(s.ctx(), s.to, fmt.Sprintf(lock, file)); err == nil || !strings.Contains(err.Error(), "Errno 11") {
			t.Errorf("a second lock of %s: %v", file, err)
		}
	}
	if got := s.eval(`open("log").read() + open("notes").read()`); got != "a\na\nimport;job;job;" {
		t.Errorf("the files have %q", got)
	}
	holder.finish(t)
}

func TestFork_importsWithTheVariablesOfEachSlot(t *testing.T) {
	t.Parallel()
	cfg := forked(t, "SLOT = worker.slot")
	cfg.Slots, cfg.Workers = gpus(2), 2
	s := openReady(t, cfg)
	seen := map[string]bool{}
	for range 2 {
		f := s.family()
		s.await("a free worker", func() bool { return s.pool.Stats().Idle == 1 })
		seen[s.eval("GPU, SLOT, job.slot")] = true
		other := s.family()
		f.finish(t)
		seen[s.eval("GPU, SLOT, job.slot")] = true
		other.finish(t)
	}
	if len(seen) != 2 || !seen["('0', 0, 0)"] || !seen["('1', 1, 1)"] {
		t.Errorf("the workers have %v", seen)
	}
}

func TestFork_keysHaveOneParent(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	n := s.Node("a")
	cfg := forked(t, "")
	cfg.Workers = 8
	k := s.host(n, cfg)
	if err := k.Preload(s.ctx); err != nil {
		t.Fatal(err)
	}
	parents := make([]string, 8)
	var wg sync.WaitGroup
	for i := range parents {
		wg.Go(func() {
			got, err := pythonValue.Call(s.ctx, n.Entity("s", strconv.Itoa(i)), `os.environ["TANDEM_KEY"] + " " + str(PARENT)`)
			var key string
			if key, parents[i], _ = strings.Cut(got, " "); key != strconv.Itoa(i) || err != nil {
				t.Errorf("key %d: %q, %v", i, got, err)
			}
		})
	}
	wg.Wait()
	if len(slices.Compact(parents)) != 1 {
		t.Errorf("the keys have the parents %v", parents)
	}
	k.Close(s.ctx, errEnough)
	if pid, _ := strconv.Atoi(parents[0]); !dead(pid) {
		t.Error("the parent has outlasted its pool")
	}
}

func TestFork_reloadImportsAgain(t *testing.T) {
	t.Parallel()
	s := open(t, forked(t, "VERSION = 1"))
	f := s.family()
	if _, err := s.pool.Reload(s.ctx(), forked(t, "1/0"), nil); err == nil || !strings.Contains(err.Error(), "ZeroDivisionError") || dead(f.parent) {
		t.Errorf("a reload of broken code: %v, and dead(parent) = %v", err, dead(f.parent))
	}
	if _, err := s.pool.Reload(s.ctx(), forked(t, "VERSION = 2"), nil); err != nil || s.eval("VERSION") != "2" {
		t.Errorf("reload: %v", err)
	}
	f.finish(t)
	s.await("the end of the old parent", func() bool { return dead(f.parent) })
}

func TestFork_cleansUpTheImportAfterItsLastWorker(t *testing.T) {
	t.Parallel()
	cfg := forked(t, `import atexit; D = tempfile.TemporaryDirectory(dir="."); atexit.register(os.mkdir, "hook")`)
	cfg.Ladder.Ask, cfg.Workers = patience, 2
	s := openReady(t, cfg)
	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(cfg.Dir, name))
		return err == nil
	}
	dir := s.eval("os.path.basename(D.name)")
	s.eval(`atexit.register(os.mkdir, "own")`)
	first, last := s.family(), s.family()
	if _, err := s.pool.Reload(s.ctx(), forked(t, ""), nil); err != nil {
		t.Fatal(err)
	}
	first.finish(t)
	s.awaitEnd(first)
	if !exists(dir) || exists("hook") {
		t.Error("the import was cleaned up while a worker runs")
	}
	last.finish(t)
	s.await("the parent's exit hooks", func() bool { return !exists(dir) && exists("hook") && exists("own") })
}

func TestFork_aFailedForkSparesTheParent(t *testing.T) {
	t.Parallel()
	for _, failing := range []string{
		`os.execve = lambda *a, run=os.execve: os._exit(2) if os.path.exists("fail") else run(*a)`,
		`os.fork = lambda run=os.fork: os.close(-1) if os.path.exists("fail") else run()`,
	} {
		s := openKeys(t)
		n := s.Node("a")
		cfg := forked(t, failing)
		cfg.Workers = 8
		s.host(n, cfg)
		parent := func(key string) (string, error) { return pythonValue.Call(s.ctx, n.Entity("s", key), "PARENT") }
		before, _ := parent("a")
		os.WriteFile(filepath.Join(cfg.Dir, "fail"), nil, 0o600)
		if _, err := parent("b"); err == nil || !strings.Contains(err.Error(), "its shim has failed") || strings.Contains(err.Error(), "hello") {
			t.Errorf("%s: %v", failing, err)
		}
		os.Remove(filepath.Join(cfg.Dir, "fail"))
		if after, err := parent("c"); err != nil || after != before {
			t.Errorf("%s: the parent is %s, want %s: %v", failing, after, before, err)
		}
	}
}

func TestFork_givesNoHintsAboutOtherPrograms(t *testing.T) {
	t.Parallel()
	_, err := Start(t.Context(), forked(t, "worker._leave_parent = lambda *_: os._exit(3)"), nil)
	if err == nil || strings.Contains(err.Error(), "launcher") {
		t.Errorf("a worker that dies after its fork: %v", err)
	}
	_, err = Start(t.Context(), forked(t, "os.execve = lambda *_: os._exit(2)"), nil)
	if !errors.Is(err, ErrFork) {
		t.Errorf("a shim that dies: %v, want %v", err, ErrFork)
	}
}

func TestFork_keepsDeadlinesAndCountsUsage(t *testing.T) {
	t.Parallel()
	s := open(t, forked(t, ""))
	s.eval("[0 for _ in iter(lambda: time.process_time() > 0.05, True) if 0]")
	f := s.family()
	var tree *process.Tree
	s.pool.mu.Lock()
	for _, w := range s.pool.workers {
		tree = w.tree
	}
	s.pool.mu.Unlock()
	used, _ := tree.CPU()
	if memory, err := tree.Memory(0); used == 0 || memory == 0 || tree.PID() != f.worker {
		t.Errorf("process %d has used %v and %d bytes: %v", tree.PID(), used, memory, err)
	}
	testkit.Retry(t, func() error { return tree.AddDeadline(1<<40, process.Now().Add(100*time.Millisecond)) })
	s.awaitEnd(f)
	testkit.Receive(t, "the end of the tree", tree.Done())
	if !tree.Exit().Expired {
		t.Errorf("the tree has ended with %+v, want its deadline", tree.Exit())
	}
}

func TestFork_limitsEachWorker(t *testing.T) {
	t.Parallel()
	cfg := forked(t, "")
	cfg.Limits, cfg.Workers = Limits{Memory: 100 << 20, Processes: 8}, 4
	s := openReady(t, needs(t, cfg))
	for setting, expression := range map[string]string{
		"limits.memory":    `len(b"x" * (400 << 20))`,
		"limits.processes": `[subprocess.Popen(["sleep", "1000"]) for _ in range(8)]`,
	} {
		if _, err := pythonValue.Call(s.ctx(), s.to, expression); err == nil || !strings.Contains(err.Error(), setting) {
			t.Errorf("%s: %v, want %s", expression, err, setting)
		}
	}
	cfg.Env = map[string]string{"AT_IMPORT": `b"x" * (400 << 20)`}
	cfg.Workers = 1
	if _, err := Start(s.ctx(), cfg, nil); err == nil || !strings.Contains(err.Error(), "limits.memory") {
		t.Errorf("an import above the limit: %v", err)
	}
}

// forkedAsUser is forked for a pool with a user.
func forkedAsUser(t *testing.T, atImport string) Config {
	t.Helper()
	cfg := forked(t, atImport)
	cfg.Command[0], cfg.User = "/usr/bin/python3", "60820:60821"
	for _, path := range []string{filepath.Dir(cfg.Dir), cfg.Dir, filepath.Join(cfg.Dir, "worker.py"), filepath.Join(cfg.Dir, "images.py")} {
		os.Chmod(path, 0o755)
	}
	return needs(t, cfg)
}

func TestFork_endsAJobThatHasSignaledItsShim(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		signal string
		end    error
	}{
		"killed":                {"SIGKILL", nil},
		"stopped and canceled":  {"SIGSTOP", errEnough},
		"stopped and timed out": {"SIGSTOP", ErrTimedOut},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := forkedAsUser(t, "")
			cfg.Ladder.Kill = time.Second
			file := filepath.Join(cfg.Dir, "pids")
			os.WriteFile(file, nil, 0o600)
			os.Chmod(file, 0o666)
			s := open(t, cfg)
			ctx, g := s.guard(Deadlines{Timeout: process.Now().Add(time.Hour), Grace: time.Hour})
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)
			ended := make(chan error, 1)
			go func() {
				_, err := cluster.Func[string, any]("unruly").Call(ctx, s.near.Portal(s.to.ID()), c.signal)
				ended <- err
			}()
			var f family
			s.await("the signal", func() bool {
				text, _ := os.ReadFile(file)
				_, err := fmt.Sscanf(string(text), "%d %d %d\n", &f.worker, &f.daemon, &f.shim)
				state, _ := shim.Stat(f.shim)
				return err == nil && (state == 'T' || state == 0)
			})
			if errors.Is(c.end, ErrTimedOut) {
				g.mu.Lock()
				g.expiry.Timeout = process.Now()
				g.timer.Reset(0)
				g.mu.Unlock()
			} else if c.end != nil {
				cancel(c.end)
			}
			if err := testkit.Receive(t, "the end of the job", ended); err == nil || !errors.Is(context.Cause(ctx), c.end) {
				t.Errorf("the job ends with %v, because of %v; want %v", err, context.Cause(ctx), c.end)
			}
			s.awaitEnd(f)
		})
	}
}

func TestFork_runsAsTheUser(t *testing.T) {
	t.Parallel()
	s := open(t, forkedAsUser(t, "AT_IMPORT = os.getuid()"))
	if got := s.eval(`AT_IMPORT, os.getresuid(), os.getgid(), open("/dev/stderr", "w").close()`); got != "(60820, (60820, 60820, 60820), 60821, None)" {
		t.Errorf("the worker has %s", got)
	}
	f := s.family()
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", f.worker))
	f.end(t)
	s.awaitEnd(f)
	_, leaf, _ := strings.Cut(string(groups), "0::")
	s.await("the removal of a control group, which its shim may not do", func() bool {
		_, v2 := os.Stat("/sys/fs/cgroup" + strings.TrimSpace(leaf))
		_, hybrid := os.Stat("/sys/fs/cgroup/unified" + strings.TrimSpace(leaf))
		return !strings.Contains(leaf, "/tandem-") || v2 != nil && hybrid != nil
	})
}

func TestFork_refusesWithTheReason(t *testing.T) {
	t.Parallel()
	with := func(change func(*Config)) Config {
		cfg := forked(t, "")
		change(&cfg)
		return cfg
	}
	for want, cfg := range map[string]Config{
		"started threads (poller)":         forked(t, "threading.Thread(target=time.sleep, args=(1000,), name='poller').start()"),
		"opened a GPU (/dev/zero)":         forked(t, "worker._GPUS += ('/dev/zero',); DEVICE = open('/dev/zero')"),
		"program has started a process":    forked(t, "CHILD = subprocess.Popen(['sleep', '1000'])"),
		"it has started a process":         forked(t, "os.system('sleep 1000 &')"),
		"opened an event loop":             forked(t, "import asyncio; LOOP = asyncio.new_event_loop()"),
		"data for writing":                 forked(t, "DATA = open('data', 'w+')"),
		"and locked":                       forked(t, "import fcntl; fcntl.flock(SOURCE, fcntl.LOCK_EX)"),
		"made shared memory":               forked(t, "import mmap; M = mmap.mmap(-1, 10)"),
		"a lock or queue of multi":         forked(t, "import multiprocessing as m; L = m.get_context('fork').Lock()"),
		"opened a pipe":                    forked(t, "os.pipe()"),
		"a socket pair":                    forked(t, "import socket; S = socket.socketpair(type=socket.SOCK_DGRAM)"),
		"of the kind eventfd":              forked(t, "import ctypes; ctypes.CDLL(None).eventfd(0, 0)"),
		"x.lock for writing":               forked(t, "L = open('x.lock', 'w')"),
		"hard RLIMIT_AS of 500 MiB":        forked(t, "import resource as r; r.setrlimit(r.RLIMIT_AS, (500 << 20, 500 << 20))"),
		"status 1: boo (it ended without":  with(func(c *Config) { c.Ladder.Ask, c.Env["AT_IMPORT"] = patience, "sys.exit('boo')" }),
		"no attribute 'slot'":              forked(t, "worker.slot"),
		"files in its temporary directory": with(func(c *Config) { c.Tmp, c.Env["AT_IMPORT"] = true, "tempfile.mkdtemp()" }),
		"the program cannot fork":          Config{Fork: true, Workers: 1}.as("worker"),
		"no program with protocol: lines":  Config{Fork: true}.asShell(),
		"ids from the range":               with(func(c *Config) { c.User = "60830-60839" }),
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			p, err := Start(ctx, cfg, nil)
			if err == nil {
				err = errors.Join(errors.New("it has started"), p.Close(ctx))
			}
			if !strings.Contains(err.Error(), want) {
				t.Error(err)
			}
		})
	}
}

func TestFork_refusesAnOldHelper(t *testing.T) {
	t.Parallel()
	cfg := forked(t, "")
	old := strings.ReplaceAll(worker.Python, envFork, "TANDEM_UNKNOWN")
	if err := os.WriteFile(filepath.Join(cfg.Dir, "worker.py"), []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), cfg, nil); !errors.Is(err, errCannotFork) {
		t.Errorf("got %v, want %v", err, errCannotFork)
	}
}
