//go:build linux

package k8s_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// volume is a PersistentVolume in a directory that all machines of the rig share.
const volume = `{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": %q},
	"spec": {"capacity": {"storage": "3Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": %q}}}`

// A long run and the history survive the steps that add volumes, an upgrade of all pods, and the loss of all registrars.
func TestUpgrade_keepsRunsAndHistory(t *testing.T) {
	const length = 5 * time.Minute
	values := []string{
		"registrar.replicas=3", "node.replicas=1", "node.image.repository=localhost/tandem-e2e", "node.image.tag=v1",
		"node.config.pools.tree.command={tree}", "node.config.pools.tree.protocol=lines", "node.config.pools.tree.workers=2",
	}
	r := install(t, values...)
	r.names(t, "tree", 1)
	startRun := func(d time.Duration) string {
		return strings.TrimSpace(r.inside(t, "node", "exec", "-d", "tree", "--", d.String()))
	}
	long, canceled := startRun(length), startRun(time.Hour)
	end := time.Now().Add(length)
	r.inside(t, "node", "cancel", canceled, "--as=alice", "--reason=wrong input")

	values = append(values, "registrar.persistence.enabled=true")
	r.addVolumes(t, values)
	old := r.pods(t, "node")[0].Metadata.Name
	r.helm(t, "upgrade", append(values, "image.repository=localhost/tandem-e2e", "image.tag=v1", "node.actors={searcher}")...)
	if r.one(t, old).Metadata.DeletionTimestamp == "" {
		t.Fatal("the upgrade has not replaced the node")
	}
	r.names(t, "searcher", 1)
	r.inside(t, "node", "exec", "tree", "--", "1ms") // The replacement takes new work.
	figure(t, "the run goes on after the upgrade for", time.Until(end))

	<-time.After(time.Until(end))
	r.kubectl(t, "wait", "--for=delete", "pod/"+old, "--timeout="+waitTimeout.String())
	r.kubectl(t, "delete", "pods", "--selector=app.kubernetes.io/component=registrar")
	for want, command := range map[string][]string{
		"waited " + length.String():      {"node", "attach", long},
		"canceled by alice: wrong input": {"node", "explain", canceled},
	} {
		timeUntil(t, "the history has "+want, func() error {
			out, err := r.try(append([]string{"exec", registrars, "--"}, command...)...)
			if err == nil && !strings.Contains(out, want) {
				err = fmt.Errorf("%s prints %s", command, out)
			}
			return err
		})
	}
}

// sharedDir returns a directory for a hostPath volume.
func sharedDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777); err != nil { // Kubernetes does not set the owner of such a volume.
		t.Fatal(err)
	}
	return dir
}

// provideVolumes makes n volumes for the claims of registrars.
func (r *release) provideVolumes(t *testing.T, n int) {
	t.Helper()
	for i := range n {
		name, dir := fmt.Sprint(r.namespace, "-", i), sharedDir(t)
		r.apply(t, fmt.Sprintf(volume, name, dir))
		t.Cleanup(func() { r.kubectl(t, "delete", "persistentvolume", name, "--wait=false") })
	}
	t.Cleanup(func() { // Helm leaves the claims.
		r.kubectl(t, "delete", "persistentvolumeclaims", "--all", "--wait=false")
	})
}

// addVolumes follows the steps of the manual. values turn the volumes on.
func (r *release) addVolumes(t *testing.T, values []string) {
	t.Helper()
	r.provideVolumes(t, 3)
	upgrade := []string{"upgrade", "tandem", chart, "--namespace=" + r.namespace, "--set=" + strings.Join(values, ",")}
	if _, err := try("helm", upgrade...); !strings.Contains(fmt.Sprint(err), "--cascade=orphan") {
		t.Fatalf("a plain upgrade must name the steps: %v", err)
	}
	r.newReader(t).sh(t, commands(t, movingGuide, "--cascade=orphan"))
	if claims := r.kubectl(t, "get", "pods", "--output=jsonpath={..persistentVolumeClaim.claimName}"); len(strings.Fields(claims)) != 3 {
		t.Fatalf("the pods have the claims %q", claims)
	}
}
