//go:build linux

package e2e_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"syscall"
	"testing"
)

// A rollback is a cluster of this release that goes back to the previous one.
type rollback struct {
	*queueCluster // Only for the files of gatePool.
	old           releaseCommand
	laptop        *computer
	servers       []*computer
	machines      []*computer
	running       map[*computer]*program
}

// newRollback starts so many servers, and three machines with gatePool. Their names say what happens to their jobs.
func newRollback(t *testing.T, old string, servers int) *rollback {
	t.Helper()
	all := newComputers(t, append([]string{"a", "b", "c"}[:servers], "finishes", "cancels", "crashes", "laptop")...)
	r := &rollback{
		queueCluster: &queueCluster{T: t, dir: t.TempDir()}, old: commandOf(old), running: make(map[*computer]*program),
		servers: all[:servers], machines: all[servers : servers+3], laptop: all[servers+3],
	}
	running, join := startServers(commandOf(bin), r.servers, r.laptop)
	for i, s := range r.servers {
		r.running[s] = running[i]
	}
	r.write("node.yaml", gatePool)
	for i, grace := range []string{"1h", "1s", "1h"} {
		r.join(commandOf(bin), r.machines[i], join+" --drain-grace="+grace)
	}
	return r
}

func (r *rollback) join(tandem releaseCommand, machine *computer, line string) {
	r.Helper()
	r.running[machine] = tandem(machine, line, "--config", r.path("node.yaml"))
	r.running[machine].prints(1, `"joined the cluster"`)
}

// replaceMachines ends the job of each machine in another way. The machines then start the previous release without a
// token, and take one more job each.
func (r *rollback) replaceMachines() {
	r.Helper()
	begun := len(r.logbook())
	finishes := r.running[r.machines[0]]
	finishes.signal(syscall.SIGTERM)
	finishes.prints(1, `"node draining"`)
	r.write("go-finishes", "")
	finishes.wait()
	r.check(os.Remove(r.path("go-finishes")))
	r.running[r.machines[1]].stop(syscall.SIGTERM)
	r.running[r.machines[2]].stop(syscall.SIGKILL)
	for _, m := range r.machines {
		r.join(r.old, m, "join")
	}
	r.awaitBegun(begun + len(r.machines))
}

func (r *rollback) replaceServers() {
	r.Helper()
	for _, s := range r.servers {
		r.running[s].stop(syscall.SIGTERM)
		r.old(s, "server").prints(1, `^Tandem server `)
		r.laptop.awaitSuccess(r.old, "check")
	}
}

// awaitStates waits until the command of the previous release lists so many runs in each state, and no others.
func (r *rollback) awaitStates(want counts) {
	r.Helper()
	askUntil(r.T, fmt.Sprint("the runs ", want), func() bool {
		p := r.old(r.laptop, "runs -o jsonl")
		code := p.wait()
		got := make(counts)
		for _, line := range p.printed() {
			var run struct{ State string }
			if json.Unmarshal([]byte(line), &run) != nil {
				run.State = line // Such as a warning that the list is incomplete.
			}
			got[run.State]++
		}
		r.Log("the runs are", got)
		return code == 0 && maps.Equal(got, want)
	})
}

// This follows "Going back" in docs/upgrades.md. The other order is tried, too, because Helm keeps no order.
func TestLongUpdate_goingBackLeavesNoRunUnknown(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	machines, servers := (*rollback).replaceMachines, (*rollback).replaceServers
	for name, tt := range map[string]struct {
		servers       int
		first, second func(*rollback)
	}{
		"one server":    {1, machines, servers},
		"three servers": {3, machines, servers},
		"servers first": {3, servers, machines},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRollback(t, old, tt.servers)
			queue := func(args string) string {
				return r.laptop.tandem("exec --queue gate "+args).prints(1, `^[0-9a-f-]{36}$`)[0]
			}
			r.laptop.awaitSuccess(commandOf(bin), "actors gate")
			r.write("go", "")
			ended := queue("-- ended")
			r.laptop.exits(0, ``, "wait "+ended)
			r.check(os.Remove(r.path("go")))
			jobs := numbered("job", 10)
			r.laptop.queueAtGate(commandOf(bin), r.queueCluster, jobs)
			r.awaitBegun(1 + len(r.machines))
			canceled := queue("-- canceled")
			r.laptop.exits(0, ``, "cancel --reason=mistake "+canceled)
			queue("--after " + queue("--retries=1 -- first") + " -- second")
			queue("--requeue-on-drain -- requeued")
			r.laptop.exits(0, ``, "backup history.backup")

			tt.first(r)
			tt.second(r)
			r.laptop.awaitSuccess(r.old, "runs --state unknown")
			r.awaitStates(counts{"ok": 2, "canceled": 2, "lost": 1, "running": 3, "queued": 7})
			r.write("go", "")
			r.awaitStates(counts{"ok": 12, "canceled": 2, "lost": 1})
			r.wantOnce(append(jobs, "ended", "first", "second", "requeued"))
			r.laptop.awaitSuccess(r.old, "logs "+ended, "result of ended")
			r.laptop.awaitSuccess(r.old, "explain "+canceled, "admin", "mistake")
			r.laptop.awaitSuccess(r.old, "check")
			r.laptop.awaitSuccess(r.old, "restore history.backup --state-dir restored")
		})
	}
}
