//go:build linux

package e2e_test

import (
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	workerlib "github.com/tandem-actors/tandem/worker"
)

// This file makes the hosts of a history, with their jobs and pools.

// historyScript is a job. Its arguments are its id, how many lines it prints, ten a second, its mode and its group.
//
// A job of a group has two more processes, and all three hold the lock of the group on their machine. So the next job finds
// a lock taken if any of them is left.
const historyScript = `id=$1 lines=$2 mode=$3 group=$4
note() { echo "$1 $id ${EPOCHREALTIME/[.,]/}" >>logbook; }
trap 'note signal; [ "$mode" = stubborn ] || exit 130' INT TERM
note start
[ "$mode" = daemon ] && { setsid bash -c 'exec -a "$0" sleep 600' "$id" >/dev/null 2>&1 </dev/null & }
if [ -n "$group" ]; then
  own=$group.lock@$HOSTNAME
  exec 8>>"$own"
  for lock in "$group".lock@*; do
    if [ "$lock" = "$own" ]; then flock -n -E 99 8; else flock -n -s -E 99 7 7<"$lock"; fi
    [ $? = 99 ] && note "overlap@${lock#*@}"
  done
  (exec -a "$id" sleep 600) >/dev/null 2>&1 </dev/null &
  setsid bash -c 'exec -a "$0" sleep 600' "$id" >/dev/null 2>&1 </dev/null &
fi
[ "$lines" = 0 ] || exec 9<> <(:)
[[ $mode = loud && -z $QUIET && -e slow.$HOSTNAME ]] && printf '%1000s\n' {1..64}
for ((i = 1; i <= lines; i++)); do
  [[ $mode = long && -e over ]] && break
  note work
  [ -n "$QUIET" ] || echo "$id $i"
  read -r -t 0.1 -u 9
done
note end
[ "$mode" != fails ]
`

// historyCaller runs the same job in an endpoint without a stream, as an Idempotency-Key needs one.
const historyCaller = `import subprocess, worker
def call(job, arg):
    subprocess.run(["bash", "job.sh"] + arg["args"])
worker.serve(call)
`

const historyPools = `pools:
  job: {command: [bash, job.sh], dir: ., protocol: lines, workers: 3}
  func: {command: [python3, -S, caller.py], dir: ., workers: 2, env: {QUIET: y}}
  queued-job: {command: [bash, job.sh], dir: ., protocol: lines, workers: 1}
  queued-func: {command: [python3, -S, caller.py], dir: ., workers: 1, env: {QUIET: y}}
  bulk: {command: [bash, job.sh], dir: ., protocol: lines, workers: 2}
  long: {command: [bash, job.sh], dir: ., protocol: lines, workers: 1, env: {QUIET: y}}
  task: {command: [bash, task.sh], dir: ., protocol: lines, workers: 4, calls: [task]}
  short-task: {command: [bash, task.sh], dir: ., protocol: lines, workers: 1, prefetch: true, env: {QUIET: y}}
  long-task: {command: [bash, task.sh], dir: ., protocol: lines, workers: 1, env: {QUIET: y}}
`

// historyWorkers has the workers of each pool of historyPools whose runs are not retried.
var historyWorkers = map[string]int{"job": 3, "func": 2, "queued-job": 1, "queued-func": 1, "bulk": 2, "long": 1}

// newHistory starts the cluster. Its clients have a host of their own, which reaches every server that has power and is awake.
func newHistory(t *testing.T, store string, servers int) *history {
	t.Helper()
	for _, tool := range []string{"bash", "setsid", "flock", "python3", "ss", "tc", "unshare", "mount", "fsfreeze"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the history needs %s: %v", tool, err)
		}
	}
	names := hostsFor(servers)
	if store == postgresStore || store == statelessStore && servers > 0 {
		names = append(names, "d1")
	} else if store != embeddedStore {
		t.Fatalf("-history.stores: no store %q for %d servers", store, servers)
	}
	h := newHosts(t, names...)
	h.hasServers, h.isStateless = servers > 0, store == statelessStore
	if h.isStateless {
		h.startCopies()
		return h
	}
	for _, m := range h.withRoles("d") {
		h.on(m, func() {
			h.database = pgtest.Start(t, m.ip)
			h.databaseURL = h.database.URL(t)
		})
	}
	if h.hasServers {
		h.mountLoopDisks()
		h.foundCluster()
	} else {
		h.bootAll()
	}
	return h
}

// shutDown prints the faults, and ends the processes of all workers. A frozen shim would keep the output of its node open.
func (h *history) shutDown() {
	h.Helper()
	h.Logf("clients began at %s; faults:\n%s", h.began.Format("15:04:05.000"), strings.Join(h.faults, "\n"))
	for _, m := range h.withRoles("w") {
		h.killAll(m)
	}
}

// newHosts makes the machines of a history and their files, and starts nothing.
func newHosts(t *testing.T, names ...string) *history {
	t.Helper()
	dir := t.TempDir() // Before the lab, so that it outlasts the lab's processes.
	l := newLab(t, append([]string{"clients"}, names...)...)
	h := &history{T: t, dir: dir, mark: "job-" + l.id + "-", sightings: make(map[string][]sighting), deaths: make(map[string]int)}
	h.client = &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(_ context.Context, _, addr string) (net.Conn, error) { return l.hosts[0].dial(addr) },
	}}
	err := keys.Create(h.path("keys"))
	if err == nil {
		h.token, err = keys.AddToken(h.path("keys"), "client", keys.Admin)
	}
	for name, text := range map[string]string{
		"job.sh": historyScript, "task.sh": taskScript, "caller.py": historyCaller, "worker.py": workerlib.Python, "pools.yaml": historyPools,
	} {
		if err == nil {
			err = os.WriteFile(h.path(name), []byte(text), 0o600)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range l.hosts[1:] {
		h.machines = append(h.machines, &historyMachine{host: host})
	}
	for _, m := range h.withRoles("r") {
		h.mountDisk(m)
	}
	for _, m := range h.withRoles("g,w") {
		m.disk = h.newDir()
	}
	return h
}
