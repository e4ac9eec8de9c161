package helm_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// People leave a key without a value when they comment out what follows it.
func TestNull_isTheDefault(t *testing.T) {
	t.Parallel()
	args := []string{"template", "tandem", "tandem", "--namespace=prod"}
	for _, value := range []string{
		"commonLabels", "commonAnnotations", "extraObjects", "node.serviceAccount", "node.command",
		"nats.credentials", "registrar.service", "registrar.ingress", "registrar.httpRoute",
		"node.autoscaling", "node.updateStrategy", "gateway.service", "gateway.ingress", "gateway.httpRoute", "networkPolicy.egress",
		"registrar.preStopGrace", "node.kind", "node.gateway", "node.preStopGrace", "node.drainGrace", "node.cancelGrace",
		"node.lostAfter", "node.apps", "node.go", "server", "patches", "prometheusRule", "registrar.livenessProbe", "node.startupProbe",
	} {
		args = append(args, "--set-json="+value+"=null")
	}
	stdout, stderr, err := helm(t, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	want := random.ReplaceAllString(render(t, "default"), "$1 FRESH")
	if diff := cmp.Diff(want, random.ReplaceAllString(stdout, "$1 FRESH")); diff != "" {
		t.Errorf("values that are null differ from the default (-default +null):\n%s", diff)
	}
}

// The same holds where the chart uses them.
func TestNull_isTheDefaultOfWhatIsInUse(t *testing.T) {
	t.Parallel()
	all := objects(t, "node.autoscaling=null", "nodes.gpu.autoscaling.enabled=true", "serviceMonitor.enabled=true", "serviceMonitor.labels=null",
		`nats.url="nats://n:1"`, `nats.credentials={"secret":"x","key":null}`)
	spec := all["HorizontalPodAutoscaler/tandem-node-gpu"]["spec"].(object)
	if spec["minReplicas"] != 2 || spec["maxReplicas"] != 10 {
		t.Errorf("there may be %v to %v nodes, want 2 to 10", spec["minReplicas"], spec["maxReplicas"])
	}
	if all["ServiceMonitor/tandem"] == nil {
		t.Error("there is no ServiceMonitor")
	}
	if volumes := fmt.Sprint(pod(all["StatefulSet/tandem-registrar"])["volumes"]); !strings.Contains(volumes, "key:nats.creds ") {
		t.Errorf("no volume has the key nats.creds: %s", volumes)
	}
}

// Helm ignores null in the values.yaml of a parent chart. An empty text removes a default there, too.
func TestParent_removesDefaults(t *testing.T) {
	t.Parallel()
	all := parent(t, `
global: {imageRegistry: registry.example.com:5000}
tandem:
  podSecurityContext: {runAsUser: "", runAsGroup: "", fsGroup: ""}
  registrar:
    resources: {requests: {cpu: ""}, limits: {memory: ""}}
    podDisruptionBudget: {maxUnavailable: ""}
  node: {replicas: "", resources: {limits: {memory: ""}}}
  nodes:
    default: {replicas: 0}
    a: {resources: {requests: {cpu: "", memory: ""}}, podDisruptionBudget: {maxUnavailable: ""}}
`)
	if all["Deployment/tandem-node"] != nil || all["PodDisruptionBudget/tandem-registrar"] != nil || all["PodDisruptionBudget/tandem-node-a"] != nil {
		t.Error("there are nodes or budgets that were removed")
	}
	for name, want := range map[string]object{
		"StatefulSet/tandem-registrar": {"requests": object{"memory": "64Mi"}, "limits": object{}},
		"Deployment/tandem-node-a":     {"requests": object{}, "limits": object{}},
	} {
		c := pod(all[name])["containers"].([]any)[0].(object)
		if diff := cmp.Diff(want, c["resources"]); diff != "" {
			t.Errorf("resources of %s (-want +got):\n%s", name, diff)
		}
		if want := "registry.example.com:5000/tandem-actors/tandem:" + release.Version; c["image"] != want {
			t.Errorf("%s runs %s, want %s", name, c["image"], want)
		}
		security := object{"runAsNonRoot": true, "seccompProfile": object{"type": "RuntimeDefault"}}
		if diff := cmp.Diff(security, pod(all[name])["securityContext"]); diff != "" {
			t.Errorf("security context of %s (-want +got):\n%s", name, diff)
		}
	}
	if replicas, ok := all["Deployment/tandem-node-a"]["spec"].(object)["replicas"]; ok {
		t.Errorf("replicas are %v, want none", replicas)
	}
}

// parent returns what a chart that contains ours renders with these values of its own.
func parent(t *testing.T, values string) map[string]object {
	t.Helper()
	dir := t.TempDir()
	for file, text := range map[string]string{"Chart.yaml": "{apiVersion: v2, name: parent, version: 0.1.0}", "values.yaml": values} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.CopyFS(filepath.Join(dir, "charts", "tandem"), os.DirFS("tandem")); err != nil {
		t.Fatal(err)
	}
	stdout, stderr, err := helm(t, "template", "tandem", dir)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	return byName(t, stdout)
}
