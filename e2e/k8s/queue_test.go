//go:build linux

package k8s_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestQueue_outlastsOneRegistrar(t *testing.T) { keepsWaitingRuns(t, "registrar.replicas=1") }

func TestQueue_outlastsThreeRegistrars(t *testing.T) { keepsWaitingRuns(t, "registrar.replicas=3") }

// keepsWaitingRuns checks that a run outlasts killed containers and two rolling updates of registrars without volumes.
func keepsWaitingRuns(t *testing.T, replicas string) {
	t.Helper()
	values := []string{
		replicas, "node.replicas=1", "nodes.work.image.repository=localhost/tandem-e2e", "nodes.work.image.tag=v1",
		"nodes.work.config.pools.tree.command={tree}", "nodes.work.config.pools.tree.protocol=lines",
		"nodes.work.config.pools.tree.workers=1", "nodes.work.replicas=0",
	}
	r := install(t, values...)
	id := strings.TrimSpace(r.inside(t, "node", "exec", "--queue", "tree", "--", "1ms"))

	pods := r.pods(t, "registrar")
	for _, p := range pods {
		r.process(t, p, "registrar").kill(t)
	}
	for _, p := range pods {
		timeUntil(t, "the container restarts", func() error {
			if slices.Equal(r.one(t, p.Metadata.Name).Status.ContainerStatuses, p.Status.ContainerStatuses) {
				return errors.New("it is still the old one")
			}
			return nil
		})
		r.kubectl(t, "wait", "--for=condition=Ready", "pod/"+p.Metadata.Name, "--timeout="+waitTimeout.String())
	}
	r.restart(t, registrars)
	r.helm(t, "upgrade", append(values, "image.repository=localhost/tandem-e2e", "image.tag=v1")...)

	r.kubectl(t, "scale", "deployment/tandem-node-work", "--replicas=1")
	r.names(t, "tree", 1)
	if got := r.inside(t, "node", "attach", id); !strings.Contains(got, "waited 1ms") {
		t.Errorf("the run prints %q, want its result", got)
	}
}
