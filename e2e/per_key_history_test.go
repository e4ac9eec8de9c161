//go:build linux

package e2e_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	delay "github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/testkit"
	workerlib "github.com/tandem-actors/tandem/worker"
)

// keyLock runs before any other code of a worker. It takes a lock, together with a child that ignores all signals but
// SIGKILL. Then it records its start, with the other workers of its key whose locks are still held.
const keyLock = `
import fcntl, glob, json, os, time

def is_held(name: str) -> bool:
    with open(name) as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False

if key := os.environ.get("TANDEM_KEY"):
    me = {"Fence": int(os.environ["TANDEM_FENCE"]), "Network": os.readlink("/proc/self/ns/net")}
    own = open(f"lock.{key}.{me['Fence']}.{me['Network']}", "x")
    fcntl.flock(own, fcntl.LOCK_EX)
    others = [name.split(".") for name in glob.glob(f"lock.{key}.*") if name != own.name and is_held(name)]
    rivals = [{"Fence": int(fence), "Network": network} for _, _, fence, network in others]
    with open("starts", "a") as file:
        file.write(json.dumps({**me, "Key": key, "At": time.time_ns(), "Rivals": rivals}) + "\n")
    import subprocess
    child = subprocess.Popen(["sh", "-c", "trap '' INT TERM HUP; exec sleep 3600"], pass_fds=[own.fileno()], start_new_session=True)
`

// keyApp needs its idle time in seconds. Its keys are slow to end. On a machine that has a file "hold", only a kill
// ends them.
const keyApp = `
import os, time, tandem

app = tandem.App("trial", env={"PYTHONPATH": os.getcwd()})

@app.entity(idle=%f, workers=1000, start_timeout="5m", ladder={"ask": "10m"})
class Key:
    def where(self) -> str:
        return os.readlink("/proc/self/ns/net")

    def __exit__(self, *error: object) -> None:
        time.sleep(0.5)
        while os.path.exists("hold." + self.where()):
            time.sleep(0.1)
`

// keyStarters is how many clients may wait for the start of a key. More would only overload the machine.
const keyStarters = 4

// Clients call the keys of a Python class. One node is cut off, one frozen and one killed, until all keys run on the
// fourth. A larger trial first has the faults of TestLongHistory. No key may ever have two workers, unless the
// node of the older one is frozen, and none may be left when the calls have ended.
func TestLongPerKey_neverTwoAndNoneLeft(t *testing.T) {
	times := testkit.Long(t)
	t.Parallel()
	k := newKeyTrial(t, min(20*times, 200))
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for key := range k.lastHosts {
		clients.Go(func() { k.use(ctx, key) })
	}
	k.awaitAnswers(k.withRoles("w"))
	k.began = time.Now()
	t.Logf("%d of %d keys have a process", k.countLive(), len(k.lastHosts))
	if times > 1 {
		k.injectFaults(rand.New(rand.NewPCG(*historySeed, 0)))
		k.awaitReady("r,g,w")
	}
	k.failAllButOne()
	stop()
	clients.Wait()
	lastCall, live := time.Now(), k.countLive()
	testkit.Eventually(t, "the end of all processes of keys", func() bool { return k.countLive() == 0 })
	t.Logf("%d workers were gone %.1f s after the last call, with an idle time of %v", live, time.Since(lastCall).Seconds(), k.idle)
	t.Logf("%d calls were answered, and %d were not; faults: %q", k.answered.Load(), k.unanswered.Load(), k.faults)
	k.checkStarts()
}

// A keyTrial is a history whose workers serve keyApp.
type keyTrial struct {
	*history
	idle     time.Duration
	networks map[string]*historyMachine // by the name that their processes see
	starters chan struct{}

	lastHosts            []atomic.Pointer[historyMachine] // where each key has last answered, or nil
	answered, unanswered atomic.Int64
}

func newKeyTrial(t *testing.T, keys int) *keyTrial {
	t.Helper()
	pythons := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))
	python := pythons[len(pythons)-1]
	if err := exec.CommandContext(soon(t), python, "-c", "from pydantic import TypeAdapter").Run(); err != nil {
		t.Skipf("needs Python with pydantic 2: %s: %v", python, err)
	}
	k := &keyTrial{
		history: newHosts(t, "r1", "r2", "r3", "g1", "g2", "w1", "w2", "w3", "w4"), idle: 2*time.Second + time.Duration(keys)*30*time.Millisecond,
		networks: map[string]*historyMachine{}, starters: make(chan struct{}, keyStarters), lastHosts: make([]atomic.Pointer[historyMachine], keys),
	}
	succeed(t, os.CopyFS(k.dir, os.DirFS("../clients/python/src")))
	for name, text := range map[string]string{"tandem/worker.py": workerlib.Python, "sitecustomize.py": keyLock, "trial.py": fmt.Sprintf(keyApp, k.idle.Seconds())} {
		writeSettings(t, k.path(name), text)
	}
	ask := exec.CommandContext(soon(t), python, "-m", "tandem", "settings", "trial")
	ask.Dir, ask.Stderr = k.dir, t.Output()
	settings, err := ask.Output()
	succeed(t, err)
	writeSettings(t, k.path("pools.yaml"), string(settings))
	k.bootAll()
	for _, m := range k.withRoles("w") {
		name, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", m.process.cmd.Process.Pid))
		succeed(t, err)
		k.networks[name] = m
	}
	return k
}

// use calls a key until ctx is done. Some of its pauses end at about the time when the key does.
func (k *keyTrial) use(ctx context.Context, key int) {
	for ctx.Err() == nil {
		select {
		case k.starters <- struct{}{}:
		case <-ctx.Done():
			return
		}
		isUp := k.call(key, 20*time.Second)
		<-k.starters
		pause := 200 * time.Millisecond
		for delay.For(ctx, pause) == nil && isUp {
			isUp, pause = k.call(key, 3*time.Second), rand.N(k.idle/2)
			if rand.IntN(40) == 0 {
				pause = k.idle - 50*time.Millisecond + rand.N(100*time.Millisecond)
			}
		}
	}
}

// call reports whether the key answers in time.
func (k *keyTrial) call(key int, timeout time.Duration) bool {
	reply := k.ask(timeout, k.anyGateway(), http.MethodPost, fmt.Sprintf("/v1/actors/entity:trial.Key:%d/where", key), "{}")
	var network string
	if reply.status != http.StatusOK || json.Unmarshal(reply.body, &network) != nil {
		k.unanswered.Add(1)
		return false
	}
	k.answered.Add(1)
	k.lastHosts[key].Store(k.networks[network])
	return true
}

// awaitAnswers waits until each key has answered again, from one of these machines.
func (k *keyTrial) awaitAnswers(from []*historyMachine) {
	k.Helper()
	waiting := map[int]bool{}
	for key := range k.lastHosts {
		k.lastHosts[key].Store(nil)
		waiting[key] = true
	}
	for len(waiting) > 0 { // Each answer has its own time limit, because starts take long on a busy machine.
		before := len(waiting)
		testkit.Eventually(k.T, fmt.Sprint("an answer from one of the keys ", waiting), func() bool {
			for key := range waiting {
				if slices.Contains(from, k.lastHosts[key].Load()) {
					delete(waiting, key)
				}
			}
			return len(waiting) < before
		})
	}
}

// failAllButOne has three faults last until all keys have moved.
func (k *keyTrial) failAllButOne() {
	k.Helper()
	workers := k.withRoles("w")
	for network, m := range k.networks {
		if m == workers[0] { // Otherwise its keys would be idle and gone before their lease ends.
			writeSettings(k.T, k.path("hold."+network), "")
			defer func() { succeed(k.T, os.Remove(k.path("hold."+network))) }()
		}
	}
	var faults []*historyFault
	for i, kind := range []string{"isolate", "freeze", "kill"} {
		others := slices.DeleteFunc(slices.Clone(k.machines), func(m *historyMachine) bool { return m == workers[i] })
		faults = append(faults, &historyFault{faultSpan: faultSpan{kind: kind}, machine: workers[i], others: others})
		k.inject(faults[i])
	}
	k.awaitAnswers(workers[len(faults):])
	for _, f := range faults {
		testkit.Eventually(k.T, "the end of "+f.String(), func() bool { return k.advance(f, true) })
	}
}

// countLive counts the workers of which a process lives.
func (k *keyTrial) countLive() (n int) {
	k.Helper()
	names, _ := filepath.Glob(k.path("lock.*")) // The pattern is valid.
	for _, name := range names {
		f, err := os.Open(name)
		succeed(k.T, err)
		if syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil {
			n++
		}
		succeed(k.T, f.Close())
	}
	return n
}

// A keyProcess is a worker, as keyLock records it.
type keyProcess struct {
	Fence   uint64
	Network string
}

// checkStarts checks that each worker has started alone, and with a higher fence than those before it. A frozen node
// excuses only the worker with the lower fence.
func (k *keyTrial) checkStarts() {
	k.Helper()
	text, err := os.ReadFile(k.path("starts"))
	succeed(k.T, err)
	newest := map[string]keyProcess{}
	var starts, excused int
	for line := range strings.Lines(string(text)) {
		var s struct {
			keyProcess
			Key    string
			At     int64
			Rivals []keyProcess
		}
		succeed(k.T, json.Unmarshal([]byte(line), &s))
		starts++
		if last := newest[s.Key]; s.Fence <= last.Fence {
			s.Rivals = append(s.Rivals, last)
		} else {
			newest[s.Key] = s.keyProcess
		}
		for _, rival := range s.Rivals {
			older := slices.MinFunc([]keyProcess{rival, s.keyProcess}, func(a, b keyProcess) int { return cmp.Compare(a.Fence, b.Fence) })
			if at := time.Unix(0, s.At); rival.Fence == s.Fence || !k.wasFrozen(k.networks[older.Network], at) {
				k.Errorf("at %s, key %s started on %s with the fence %d, beside or after the fence %d on %s",
					k.clock(at), s.Key, k.networks[s.Network].name, s.Fence, rival.Fence, k.networks[rival.Network].name)
			}
			excused++
		}
	}
	k.Logf("%d keys had %d starts, %d of them beside another worker", len(newest), starts, excused)
}

// wasFrozen reports whether m was frozen at that time, or had just continued.
func (k *keyTrial) wasFrozen(m *historyMachine, at time.Time) bool {
	isFrozen, now := false, at.Sub(k.began).Seconds()
	for _, fault := range k.faults {
		var when float64
		var kind, name string
		if _, err := fmt.Sscan(fault, &when, &kind, &name); err != nil || name != m.name || when > now {
			continue
		}
		if kind == "freeze" || kind == "heal" && now > when+settleTime.Seconds() {
			isFrozen = kind == "freeze"
		}
	}
	return isFrozen
}
