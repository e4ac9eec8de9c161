//go:build linux

package k8s_test

import (
	"fmt"
	"strings"
	"testing"
)

// The steps that the chart prints enlarge the claims and restart no pod. A rollback works as the manual says.
func TestVolumes_growByThePrintedSteps(t *testing.T) {
	r := prepare(t)
	// No driver serves this class, so only the claims grow, and not the directories behind them.
	r.apply(t, `{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "growing"},
		"provisioner": "example.com/none", "allowVolumeExpansion": true}`)
	t.Cleanup(func() { r.kubectl(t, "delete", "storageclass", "growing") })
	r.provideVolumes(t, 3)
	for i := range 3 {
		r.kubectl(t, "patch", "persistentvolume", fmt.Sprint(r.namespace, "-", i), `--patch={"spec": {"storageClassName": "growing"}}`)
	}
	r.helm(t, "install", "registrar.replicas=3", "registrar.persistence.enabled=true", "registrar.persistence.storageClass=growing")
	id := r.finishRun(t)
	pods := func() string {
		return r.kubectl(t, "get", "pods", "--selector=app.kubernetes.io/component=registrar", "--output=jsonpath={.items[*].metadata.uid}")
	}
	before := pods()

	upgrade := fmt.Sprintf("helm upgrade tandem %s --namespace=%s --reuse-values --set=registrar.persistence.size=5Gi", chart, r.namespace)
	_, refusal := try("sh", "-c", upgrade)
	if !strings.Contains(fmt.Sprint(refusal), "Nothing has changed") {
		t.Fatalf("the upgrade must be refused with the steps: %v", refusal)
	}
	for line := range strings.Lines(refusal.Error()) {
		if strings.HasPrefix(line, "    ") {
			run(t, "sh", "-c", line)
		} else if strings.Contains(line, "Repeat this upgrade") {
			run(t, "sh", "-c", upgrade)
		}
	}
	r.kubectl(t, "rollout", "status", registrars)
	if sizes := r.kubectl(t, "get", "statefulsets,persistentvolumeclaims", "--output=jsonpath={..requests.storage}"); sizes != "5Gi 5Gi 5Gi 5Gi" {
		t.Errorf("the StatefulSet and its claims ask for %s", sizes)
	}

	r.kubectl(t, "delete", registrars, "--cascade=orphan")
	run(t, "helm", "rollback", "tandem", "1", "--namespace="+r.namespace, "--wait")
	if after := pods(); after != before {
		t.Errorf("the pods were %s, and are %s", before, after)
	}
	r.kubectl(t, "delete", "pods", "--selector=app.kubernetes.io/component=registrar")
	r.remembers(t, id)
	r.kubectl(t, "rollout", "status", registrars) // A registrar that still starts would write while its directory is removed.
}
