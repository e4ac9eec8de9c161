//go:build linux

package k8s_test

import "testing"

// A pipeline that renders the chart for each sync creates the keys once, so a server starts again with its volume.
func TestManual_secondSyncKeepsTheKeys(t *testing.T) {
	needRig(t)
	r := &release{namespace: "second-sync"} // Helm has no release here that it could uninstall.
	run(t, "kubectl", "create", "namespace", r.namespace)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.describe())
		}
		// Kubernetes keeps the namespace for half of its pods' grace period, even if they end at once.
		run(t, "kubectl", "delete", "namespace", r.namespace, "--wait=false")
		r.kubectl(t, "wait", "--for=delete", "pods", "--all", "--timeout="+waitTimeout.String())
	})
	run(t, "kubectl", "label", "namespace", r.namespace, "pod-security.kubernetes.io/enforce=restricted")
	u := r.newReader(t)
	u.provideVolumes(t, 1)
	sync := func() (keys string) {
		u.sh(t, commands(t, "../../docs/gitops.md", "kubectl apply"))
		u.kubectl(t, "wait", "--for=condition=Complete", "jobs", "--all", "--timeout="+waitTimeout.String())
		return u.kubectl(t, "get", "secret", "tandem-keys", "--output=jsonpath={.data}")
	}
	first := sync()
	id := u.finishRun(t)

	u.kubectl(t, "delete", "jobs", "--all") // Argo CD runs the Job again for each sync.
	if sync() != first {
		t.Fatal("the second sync has replaced the keys")
	}
	u.kubectl(t, "delete", "pod", "tandem-registrar-0")
	u.remembers(t, id)
}
