package helm_test

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// example returns the first YAML block below a heading of the chart's README.
func example(t *testing.T, heading string) string {
	t.Helper()
	_, text, _ := strings.Cut(read(t, "tandem/README.md"), "# "+heading+"\n")
	_, text, _ = strings.Cut(text, "```yaml\n")
	text, _, found := strings.Cut(text, "```")
	if !found {
		t.Fatalf("the README has no example below %q", heading)
	}
	return text
}

// valuesFlag returns the flag that gives helm the values in a YAML text.
func valuesFlag(t *testing.T, values string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "values.yaml")
	if err := os.WriteFile(file, []byte(values), 0o600); err != nil {
		t.Fatal(err)
	}
	return "--values=" + file
}

// renderValues returns what the chart makes of the values in a YAML text.
func renderValues(t *testing.T, values string, flags ...string) string {
	t.Helper()
	stdout, stderr, err := helm(t, append([]string{"template", "tandem", "tandem", "--namespace=prod", valuesFlag(t, values)}, flags...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	return stdout
}

func TestPatches_reachEveryObjectAndChangeNothingElse(t *testing.T) {
	t.Parallel()
	const more = `
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
networkPolicy: {httpFrom: [{podSelector: {}}]}
podSecurityContext: {runAsUser: 1000660000}
commonAnnotations: {text: "a\n---\nb\n", word: "no", number: "1e3"}
nodes:
  default: {autoscaling: {enabled: true}, config: {log_level: warn}}
  a: {image: {repository: "a:1"}, go: {enabled: true, port: 9000}}
`
	for _, name := range []string{"tls", "server"} {
		want := byName(t, renderValues(t, more, "--values="+valuesFile(name)))
		delete(want["Secret/tandem-keys"], "data") // The keys are random.
		var patches []object
		for id, o := range want {
			at(o, "metadata", "annotations").(object)["id"] = id
			patches = append(patches, object{"kind": o["kind"], "metadata": object{"name": at(o, "metadata", "name"), "annotations": object{"id": id}}})
		}
		text, err := json.Marshal(patches)
		if err != nil {
			t.Fatal(err)
		}
		got := byName(t, renderValues(t, more+"patches: "+string(text), "--values="+valuesFile(name)))
		delete(got["Secret/tandem-keys"], "data")
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestPatches_mergeAsTheREADMESays(t *testing.T) {
	t.Parallel()
	values := example(t, "Patching objects") + `
  - {kind: Deployment, spec: {replicas: 0}}
  - kind: Service
    metadata: {name: tandem-registrar}
    spec: {publishNotReadyAddresses: false, ports: [{name: x, port: 1}, {name: nats, $patch: delete}, {name: http, appProtocol: null}]}
  - kind: Deployment
    metadata: {name: tandem-handover}
    spec:
      replicas: 2
      template: {spec: {containers: [{name: handover, args: [a], env: [], volumeMounts: [{name: tmp, mountPath: /x}]}]}}
`
	inParent := parent(t, "tandem:\n  "+strings.ReplaceAll(values, "\n", "\n  "))
	for _, all := range []map[string]object{byName(t, renderValues(t, values)), inParent} {
		service := all["Service/tandem-registrar"]["spec"]
		wantYAML(t, []any{at(service, "trafficDistribution"), at(service, "publishNotReadyAddresses")}, "[PreferClose, false]")
		wantYAML(t, at(service, "ports"), "[{name: http, port: 8400, targetPort: http}, {name: x, port: 1}]")
		nodes, handover := all["Deployment/tandem-node"], all["Deployment/tandem-handover"]
		wantYAML(t, []any{at(nodes, "spec", "replicas"), at(handover, "spec", "replicas")}, "[0, 2]")
		c := at(pod(nodes), "containers", 0)
		wantYAML(t, []any{at(c, "workingDir"), at(c, "livenessProbe"), at(c, "args", 0)}, "[/tmp, null, start]")
		c = at(pod(handover), "containers", 0)
		wantYAML(t, []any{at(c, "args"), at(c, "env"), at(c, "volumeMounts", 2)}, "[[a], [], {name: tmp, mountPath: /x}]")
	}
}

func TestPatches_ofTheKeysAllowAnUpgradeOfServers(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(kubernetesWith(t, "/api/v1/namespaces/prod/secrets/tandem-keys", object{
		"kind": "Secret", "apiVersion": "v1", "metadata": object{"name": "tandem-keys"},
		"data": object{"ca.crt": "b2xk", "ca.key": "b2xk", "node-tokens": "b2xk"},
	}))
	defer api.Close()
	text := renderValues(t, "patches: [{kind: Secret, metadata: {labels: {a: b}}}]",
		"--is-upgrade", "--dry-run=server", "--kube-apiserver="+api.URL, "--disable-openapi-validation",
		"--set=server.enabled=true,nodes.default=null,networkPolicy.enabled=false,registrar.podDisruptionBudget=null")
	if all := secrets(t, text); len(all) != 0 {
		t.Errorf("the upgrade has the Secrets %v, want none", all)
	}
}

func TestPatches_sayWhatIsWrong(t *testing.T) {
	t.Parallel()
	const gateway = "kind: Service, metadata: {name: tandem-gateway}, "
	for _, c := range []struct{ patch, want string }{
		{"kind: Ingress", "patches[0] matches nothing: with these values, the chart has no Ingress to patch"},
		{"kind: StatefulSet, metadata: {name: registrar}", "no StatefulSet named registrar. Choose one of tandem-registrar."},
		{"kind: Secret, immutable: true", "only its metadata can be patched"},
		{"op: add, path: /spec", "'/patches/0': missing property 'kind'"},
		{"kind: Service, name: tandem-gateway", "additional properties 'name' not allowed"},
		{gateway + "spec: {ports: {port: 1}}", "patches[0] for Service tandem-gateway: .spec.ports must be a list, but the patch has a map"},
		{gateway + "spec: {ports: [{port: 1}]}", ".spec.ports[0] needs the field name"},
		{gateway + "spec: {ports: [{name: x, $patch: delete}]}", ".spec.ports[0] deletes nothing"},
		{gateway + "spec: {$patch: replace}", ".spec.$patch is not supported here"},
	} {
		_, stderr, err := helm(t, "template", "tandem", "tandem", "--set=keys.creator=job", valuesFlag(t, "patches: [{"+c.patch+"}]"))
		if err == nil || !strings.Contains(stderr, c.want) {
			t.Errorf("{%s}: %v\n%s\nwant %q", c.patch, err, stderr, c.want)
		}
	}
}
