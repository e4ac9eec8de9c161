//go:build linux

package k8s_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Programs that detach themselves end with their job, and every process that exits in a pod is reaped.
func TestPool_leavesNoProcess(t *testing.T) {
	r := install(t, "node.replicas=1", "node.image.repository=localhost/tandem-e2e", "node.image.tag=v1",
		"node.config.pools.tree.command={tree}", "node.config.pools.tree.protocol=lines")
	r.names(t, "tree", 1)
	node := r.pods(t, "node")[0]
	alone := func() error { return r.alone(t, node, "node") }
	timeUntil(t, "the node is the pod's only process", alone)

	job := start(t, "kubectl", "--namespace="+r.namespace, "exec", "statefulset/tandem-registrar", "--",
		"node", "exec", "tree", "--timeout=10s", "--", "3")
	job.prints(t, time.Time{}, "grown")
	if alone() == nil {
		t.Error("the job has no process")
	}
	job.prints(t, time.Time{}, "canceled")
	figure(t, "canceled tree gone after", timeUntil(t, "nothing is left of the job", alone))

	// Others leave orphans, too, to the pod's first process.
	start(t, "kubectl", "--namespace="+r.namespace, "exec", node.Metadata.Name, "--", "tree", "2").prints(t, time.Time{}, "grown")
	for _, p := range r.processes(t, node) {
		if p.name != "node" {
			p.kill(t)
		}
	}
	timeUntil(t, "the orphan is reaped", alone)
}

// one returns one pod.
func (r *release) one(t *testing.T, name string) pod {
	t.Helper()
	return decode[pod](t, r.kubectl(t, "get", "pod", name, "--output=json"))
}

// alone returns an error if a pod has any process, even a zombie, besides the named one.
func (r *release) alone(t *testing.T, in pod, process string) error {
	t.Helper()
	var others []string
	for _, p := range r.processes(t, in) {
		if p.name != process {
			others = append(others, fmt.Sprintf("%s (%s)", p.name, p.state))
		}
	}
	if len(others) > 0 {
		return fmt.Errorf("there are also %s", strings.Join(others, ", "))
	}
	return nil
}
