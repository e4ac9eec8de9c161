//go:build linux

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	delay "github.com/tandem-actors/tandem/internal/base/sleep"
)

// In a history with servers, workers also run the Go service in ./gotasks, which gets all faults of its machine. Its tasks
// come from package client and from its own handlers, and must keep the rules of all tasks.
const (
	goTaskActor = "go-task"
	goRelayAddr = "127.0.0.1:9000" // on the host of the clients
)

// goWorkers are behind a load balancer, behind NAT, and in the servers' network.
var goWorkers = []string{"w1", "w2", "w3"}

// bootGo starts the Go service of m, in place of the last one.
func (h *history) bootGo(m *historyMachine) {
	h.Helper()
	if m.goProcess != nil {
		_ = m.goProcess.cmd.Process.Kill()        // Usually a fault has ended it.
		if code := m.goProcess.wait(); code > 1 { // A fault may fail its start or its drain, with 1.
			h.Errorf("before %s, the Go service of %s has exited with %d", h.clock(time.Now()), m.name, code)
		}
	}
	env := append(ownHome(m.home),
		"TANDEM_CLUSTER="+m.entrance, "TANDEM_JOIN_TOKEN="+h.joinToken, "TANDEM_STATE_DIR="+filepath.Join(m.home, "go"),
		"TANDEM_NAME="+m.name+"-go", "TANDEM_JOIN_TIMEOUT=10m", "TANDEM_LIMITS_DRAIN_GRACE=4s")
	if m.hasLease {
		env = append(env, "TANDEM_LOST_AFTER="+historyLease.String())
	}
	if !*historyDirect {
		env = append(env, "TANDEM_DIRECT=off")
	}
	m.goProcess = launch(h.T, env, m.command("gotasks", "--dir", h.dir, "--host", m.name, fmt.Sprint("--terms=", h.isStateless)))
	h.goServices = append(h.goServices, m.goProcess)
}

// isGoRunning reports whether m has a Go service that has not exited.
func (m *historyMachine) isGoRunning() bool {
	if m.goProcess == nil {
		return false
	}
	select {
	case <-m.goProcess.eof:
		return false
	default:
		return true
	}
}

func (m *historyMachine) isGoReady() bool {
	return m.goProcess == nil || slices.Contains(m.goProcess.printed(), "ready")
}

// superviseGo starts a Go service again that has ended by itself. A fault may fail its start, but not end it later.
func (h *history) superviseGo(m *historyMachine) {
	h.Helper()
	if m.goProcess == nil || m.isGoRunning() {
		return
	}
	lines, report := m.goProcess.printed(), h.Logf
	if m.isGoReady() {
		report = h.Errorf
	}
	report("at %s, the Go service of %s has exited by itself: %q", h.clock(time.Now()), m.name, lines[max(0, len(lines)-2):])
	h.bootGo(m)
}

// startGoClient starts the one client of all Go tasks. It has logged in at the first server.
func (h *history) startGoClient() {
	h.Helper()
	h.logIn(h.withRoles("r")[0])
	cmd := exec.Command("ip", "netns", "exec", h.machines[0].lab.hosts[0].ns(), filepath.Join(bin, "gotasks"), "--relay", goRelayAddr)
	launch(h.T, ownHome(h.userHome), cmd).prints(1, "^ready$")
}

// forGo returns the faults as an attempt in Go meets them. It has no process of its own, so it sleeps whenever its node
// is frozen.
func (l faultLog) forGo(label string, attempt logbookEntry) faultLog {
	l = slices.Clone(l)
	for i, f := range l {
		if (f.kind == "freeze" || f.kind == "sleep") && slices.ContainsFunc(attempt["start"], f.to.After) {
			l[i].kind, l[i].caught = "sleep", []string{label}
		}
	}
	return l
}

func (h *history) newGoTask(label, kind string) *historyTask {
	task := h.newTask(label, kind)
	task.isGo = true
	return task
}

// queueGo calls Queue once, and reports whether that has succeeded.
func (h *history) queueGo(task *historyTask, options cluster.RunOptions) (id string, ok bool) {
	options.Label, options.Retries = task.label, task.retries
	body, err := json.Marshal(map[string]any{
		"Task":    map[string]any{"Label": task.label, "Lines": task.lines, "Failures": task.failures, "Depth": task.depth},
		"Options": options,
	})
	if err != nil {
		h.Error(err)
	}
	asked := time.Now()
	reply := h.askFor(task, http.MethodPost, "/v1/runs", string(body))
	if reply.status != http.StatusOK || reply.err != nil {
		return "", false
	}
	task.accepted = append(task.accepted, acceptedTask{string(reply.body), asked, time.Now()})
	return string(reply.body), true
}

// waitGo calls Wait, and records its outcome as a sighting, which all others must agree with.
func (h *history) waitGo(task *historyTask, id string) {
	asked := time.Now()
	reply := h.askFor(task, http.MethodGet, "/v1/runs/"+id, "")
	if reply.status != http.StatusOK || reply.err != nil {
		return
	}
	r := historyRun{ID: id, Label: task.label, Retries: task.retries}
	r.Actor.Name = goTaskActor
	r.State, r.Reason, _ = strings.Cut(string(reply.body), " ")
	if r.State == "ok" && r.Reason != task.label {
		task.anomalies = append(task.anomalies, "Wait returned a wrong result")
	}
	h.see("Wait", asked, false, r)
}

// runGo queues a task that fails at first or grows into a tree, and one that waits for it. It may cancel the first.
func (h *history) runGo(ctx context.Context, label string, random *rand.Rand) {
	task := h.newGoTask(label, oneOf(random, "retried", "tree"))
	task.lines = oneOf(random, 0, 3, 10)
	if task.getsCancel = random.IntN(2) == 0; task.getsCancel {
		task.lines = oneOf(random, 10, 80)
	}
	if task.kind == "tree" {
		task.depth = 2
	} else {
		task.failures = oneOf(random, 1, 2)
	}
	options := cluster.RunOptions{IdempotencyKey: oneOf(random, "", label)}
	if options.IdempotencyKey != "" {
		h.queueGo(task, options)
	}
	if id, ok := h.queueGo(task, options); ok {
		next := h.newGoTask(h.mark+"after-"+label[len(h.mark):], "after")
		next.after, next.afterAny = task, random.IntN(2) == 0
		h.queueGo(next, cluster.RunOptions{After: []string{id}, AfterTree: task.kind == "tree", AfterAny: next.afterAny})
		h.maybeCancel(ctx, task, random, id)
		h.waitGo(task, id)
	}
	_ = delay.For(ctx, time.Second) // The caller checks ctx.
}

// runLongGo keeps the Go services at work, so that faults hit their handlers. Its tasks are unique, so they cannot pile up.
func (h *history) runLongGo(ctx context.Context, prefix string, _ *rand.Rand) {
	tasks := make([]*historyTask, 2*len(goWorkers))
	for i := range tasks {
		tasks[i] = h.newGoTask(fmt.Sprintf("%s%d.", prefix, i), "unique")
		tasks[i].lines = 100
	}
	for i := 0; delay.For(ctx, retryPause) == nil; i++ {
		task := tasks[i%len(tasks)]
		h.queueGo(task, cluster.RunOptions{Unique: task.label})
	}
}
