//go:build linux

package k8s_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	example    = "../../examples/batching"
	modelImage = "registry.example.com/model" // as in the manual, where it has the tag 1
)

// testValues go with those of the manual. The chart of the last release takes them, too. The argument is the
// directory for the logbooks of jobs.
const testValues = `
registrar: {replicas: 3}
gateway: {service: {type: NodePort}}
nodes:
  default: {replicas: 2}
  model:
    env: [{name: LOAD_SECONDS, value: "1"}]
    extraVolumes: [{name: logbooks, hostPath: {path: %q}}]
    extraVolumeMounts: [{name: logbooks, mountPath: /logbooks}]
    config:
      pools:
        sh: {command: [sh, -c], protocol: lines, workers: 2}
`

// generates is a job of half a second, so some always run.
var generates = question{
	target: "model/generate", body: `{"prompt": "to be", "max_tokens": 10}`, want: `"outcome":"ok"`, interval: 200 * time.Millisecond,
}

// A cluster with three registrars and no volumes has a worker that was built as the manual says. Its pods are replaced under load.
func TestWorkers_ofOnesOwn(t *testing.T) {
	r := prepareUpgrade(t)
	values, images := manual(t, "yaml"), map[string]int{currentImage(t): 5, modelImage + ":1": 2}
	change := func(t *testing.T) {
		r.queueRuns(t, func() {
			r.request(t, generates, func() {
				r.deploy(t, chart, values, "commonAnnotations: {round: second}", "nodes: {model: {config: {run_log_dir: /logs, state_dir: /state}}}")
				r.runs(t, images)
			})
		})
		r.isWell(t) // It would warn of runs that wait at registrars without volumes.
	}
	r.deploy(t, chart, values)
	r.names(t, "sh", 2)
	r.runs(t, images)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"a rolling upgrade fails no job", change},
		{"a run is canceled, and the worker stays", r.cancelRun},
		{"a worker has a name and a home", r.lookAtAccount},
	} {
		if !t.Run(step.name, step.run) {
			return // Later subtests would fail because of this one.
		}
	}
}

// runs waits until the pods of the release have these images, and no others are left.
func (r *release) runs(t *testing.T, want map[string]int) {
	t.Helper()
	timeUntil(t, "the pods are replaced", func() error {
		got := make(map[string]int)
		for image := range strings.FieldsSeq(r.kubectl(t, "get", "pods", "--output=jsonpath={.items[*].spec.containers[0].image}")) {
			got[image]++
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			time.Sleep(time.Second) // Each look costs the pods processor time.
			return fmt.Errorf("they run %v, want %v", got, want)
		}
		return nil
	})
}

// cancelRun cancels a run of the model that would take hours.
func (r *release) cancelRun(t *testing.T) {
	workers := func() (pids []int) {
		for _, p := range r.pods(t, "node") {
			if strings.Contains(p.Metadata.Name, "model") {
				pids = append(pids, r.process(t, p, "python3").pid)
			}
		}
		return pids
	}
	before := workers()
	id := strings.TrimSpace(r.inside(t, "tandem", "exec", "-d", "model/generate", "--json", `{"prompt": "to be", "max_tokens": 1000000}`))
	output := start(t, "kubectl", "--namespace="+r.namespace, "exec", registrars, "--", "tandem", "attach", id)
	output.prints(t, time.Time{}, "token")
	r.inside(t, "tandem", "cancel", id, "--as=alice", "--reason=wrong prompt")
	output.prints(t, time.Time{}, "canceled by alice.*wrong prompt")
	timeUntil(t, "nothing runs", func() error {
		if out := r.inside(t, "tandem", "ps"); strings.Contains(out, "model") {
			return errors.New(out)
		}
		return nil
	})
	if after := workers(); len(after) != 2 || !slices.Equal(after, before) {
		t.Errorf("the workers are %v, and were %v; want the same two", after, before)
	}
}

// lookAtAccount does in a job what PyTorch and the caches of models do.
func (r *release) lookAtAccount(t *testing.T) {
	const script = `python3 -c 'import getpass, os; os.makedirs(os.path.expanduser("~/.cache/torch")); print(getpass.getuser())'`
	if got := r.inside(t, "tandem", "exec", "sh", "--", script); got != "tandem\n" {
		t.Errorf("the user is %q, want tandem", got)
	}
}
