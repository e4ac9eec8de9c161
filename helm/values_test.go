package helm_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// What people set arrives in the objects, whatever the chart's own values are.

// objects returns what the chart makes of values, each as name=JSON, by kind and name.
func objects(t *testing.T, values ...string) map[string]object {
	t.Helper()
	args := []string{"template", "tandem", "tandem", "--namespace=prod"}
	for _, v := range values {
		args = append(args, "--set-json="+v)
	}
	stdout, stderr, err := helm(t, args...)
	if err != nil {
		t.Fatalf("%v: %v\n%s", values, err, stderr)
	}
	return byName(t, stdout)
}

// byName returns the objects in text, by kind and name.
func byName(t *testing.T, text string) map[string]object {
	t.Helper()
	all := make(map[string]object)
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o object
		if err := d.Decode(&o); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		all[fmt.Sprint(o["kind"], "/", o["metadata"].(object)["name"])] = o
	}
}

// Kubernetes refuses a budget that says both; so one that is set replaces the default.
func TestBudget_isWhatWasSet(t *testing.T) {
	t.Parallel()
	all := objects(t, `registrar.podDisruptionBudget={"minAvailable":2}`, `node.podDisruptionBudget={"minAvailable":"50%"}`,
		`nodes={"default":{"podDisruptionBudget":null},"a":{},"b":{"podDisruptionBudget":{"maxUnavailable":2}},"c":{"podDisruptionBudget":{}}}`)
	got := make(map[string]string)
	for name, o := range all {
		spec := o["spec"]
		if strings.HasPrefix(name, "PodDisruptionBudget/") {
			got[name] = fmt.Sprint("min ", spec.(object)["minAvailable"], ", max ", spec.(object)["maxUnavailable"])
		}
	}
	want := map[string]string{
		"PodDisruptionBudget/tandem-registrar": "min 2, max <nil>",
		"PodDisruptionBudget/tandem-node-a":    "min 50%, max <nil>",
		"PodDisruptionBudget/tandem-node-b":    "min <nil>, max 2",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("budgets (-want +got):\n%s", diff)
	}
	if all := objects(t, "registrar.podDisruptionBudget=null"); all["PodDisruptionBudget/tandem-registrar"] != nil {
		t.Error("there is a budget for registrars, want none")
	}
}

// The values that README.md shows give the nodes, and only them, what pools with a user need.
func TestSeparatingJobs_asTheREADMEShows(t *testing.T) {
	t.Parallel()
	_, text, _ := strings.Cut(read(t, "tandem/README.md"), "## Separating jobs")
	text = strings.Split(text, "```")[1]
	var values object
	if err := yaml.Unmarshal([]byte(strings.Replace(strings.TrimPrefix(text, "yaml"), "[PATH]", "[]", 1)), &values); err != nil {
		t.Fatal(err)
	}
	nodes, err := json.Marshal(values["nodes"])
	if err != nil {
		t.Fatal(err)
	}
	all := objects(t, "nodes="+string(nodes))
	security := func(name string) string {
		return fmt.Sprint(pod(all[name])["containers"].([]any)[0].(object)["securityContext"])
	}
	want := "map[allowPrivilegeEscalation:false capabilities:map[add:[SETUID SETGID KILL] drop:[ALL]] readOnlyRootFilesystem:true runAsNonRoot:false runAsUser:0]"
	if got := security("Deployment/tandem-node-media"); got != want {
		t.Errorf("the nodes have %s, want %s", got, want)
	}
	if got := security("StatefulSet/tandem-registrar"); strings.Contains(got, "SETUID") {
		t.Errorf("the registrars have %s", got)
	}
	if settings := fmt.Sprint(all["ConfigMap/tandem-node-media"]["data"]); !strings.Contains(settings, "inherit: []") {
		t.Errorf("an empty list is lost, so jobs would inherit everything: %s", settings)
	}
}

// from returns who may come in by a policy, for each port.
func from(policy object) map[string]string {
	all := make(map[string]string)
	for _, rule := range policy["spec"].(object)["ingress"].([]any) {
		for _, port := range rule.(object)["ports"].([]any) {
			all[fmt.Sprint(port.(object)["port"])] += fmt.Sprint(rule.(object)["from"])
		}
	}
	return all
}

// Prometheus runs in a namespace of its own, which is a stranger's.
func TestServiceMonitor_isLetIn(t *testing.T) {
	t.Parallel()
	all := objects(t, "serviceMonitor.enabled=true")
	for name, port := range map[string]string{"registrar": "8400", "node": "8080"} {
		if got := from(all["NetworkPolicy/tandem-"+name])[port]; !strings.HasSuffix(got, "<nil>") {
			t.Errorf("port %s lets in %s, want everybody", port, got)
		}
	}
	if got := from(all["NetworkPolicy/tandem-registrar"])["4222"]; strings.Contains(got, "<nil>") {
		t.Errorf("NATS lets in %s, want friends alone", got)
	}
	all = objects(t, "serviceMonitor.enabled=true", "insecure=true", `networkPolicy.extraFrom=[{"podSelector":{}}]`)
	if got := from(all["NetworkPolicy/tandem-node"])["8080"]; strings.Contains(got, "<nil>") {
		t.Errorf("without keys everybody may run everything: port 8080 lets in %s", got)
	}
}

// Who may join is part of the membership, in which each asks each.
func TestEgress_reachesWhoMayComeIn(t *testing.T) {
	t.Parallel()
	all := objects(t, "networkPolicy.egress.enabled=true", `networkPolicy.extraFrom=[{"namespaceSelector":{"matchLabels":{"team":"x"}}}]`)
	out := all["NetworkPolicy/tandem"]["spec"].(object)["egress"].([]any)[0].(object)["to"]
	for _, want := range []string{"tandem-client:true", "team:x"} {
		if !strings.Contains(fmt.Sprint(out), want) {
			t.Errorf("pods reach %v, and not %s", out, want)
		}
	}
}

// Something else scales nodes whose number is null, such as KEDA: an update must neither delete them nor set their number.
func TestReplicas_mayBeLeftToOthers(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		`node.replicas=null`:    "Deployment/tandem-node <nil>, Deployment/tandem-node-a 2, StatefulSet/tandem-node-b <nil>",
		`node.replicas=""`:      "Deployment/tandem-node <nil>, Deployment/tandem-node-a 2, StatefulSet/tandem-node-b <nil>",
		`nodes.b.replicas=null`: "Deployment/tandem-node 3, Deployment/tandem-node-a 2, StatefulSet/tandem-node-b <nil>",
	} {
		all := objects(t, `nodes={"a":{"replicas":2},"b":{"kind":"StatefulSet"},"c":{"replicas":0}}`, values)
		var got []string
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if strings.Contains(name, "/tandem-node") && all[name]["spec"].(object)["template"] != nil {
				got = append(got, fmt.Sprint(name, " ", all[name]["spec"].(object)["replicas"]))
			}
		}
		if got := strings.Join(got, ", "); got != want {
			t.Errorf("%s: replicas are %s, want %s", values, got, want)
		}
		if all["Service/tandem-gateway"] == nil {
			t.Errorf("%s: there is no gateway", values)
		}
	}
}

// Policies see the port of the pod that answers, which in OpenShift is 5353.
func TestEgress_reachesDNSAlsoInOpenShift(t *testing.T) {
	t.Parallel()
	all := objects(t, "networkPolicy.egress.enabled=true")
	ports := all["NetworkPolicy/tandem"]["spec"].(object)["egress"].([]any)[1].(object)["ports"]
	want := []any{object{"port": 53, "protocol": "UDP"}, object{"port": 53}, object{"port": 5353, "protocol": "UDP"}, object{"port": 5353}}
	if diff := cmp.Diff(want, ports); diff != "" {
		t.Errorf("ports (-want +got):\n%s", diff)
	}
}

const digest = "sha256:6f340b88bc59884eaf535495596e33adccbe8e213a873a4b553c09c8f077494e"

// People pin images by digest, with a tag or without. Some copy the whole name of an image into the field for its repository.
func TestImage_mayBeADigest(t *testing.T) {
	t.Parallel()
	for image, want := range map[string]string{
		`{"repository":"x/t","tag":"v1"}`:                "x/t:v1",
		`{"repository":"x/t","tag":"v1@` + digest + `"}`: "x/t:v1@" + digest,
		`{"repository":"x/t","tag":"` + digest + `"}`:    "x/t@" + digest,
		`{"repository":"x:5000/t@` + digest + `"}`:       "x:5000/t@" + digest,
		`{"repository":"x:5000/t:v1"}`:                   "x:5000/t:v1",
		`{"repository":"x:5000/t"}`:                      "x:5000/t:" + release.Version,
	} {
		all := objects(t, "image="+image, `global.imageRegistry="elsewhere"`)
		for _, name := range []string{"StatefulSet/tandem-registrar", "Deployment/tandem-node"} {
			if got := pod(all[name])["containers"].([]any)[0].(object)["image"]; got != want {
				t.Errorf("image=%s: %s runs %s, want %s", image, name, got, want)
			}
		}
	}
	all := objects(t, `image.tag="v1"`, `node.image.repository="x/t@`+digest+`"`)
	if got := pod(all["Deployment/tandem-node"])["containers"].([]any)[0].(object)["image"]; got != "x/t@"+digest {
		t.Errorf("nodes with an image of their own run %s", got)
	}
}

// pod returns what the pods of a workload are to be.
func pod(workload object) object {
	return workload["spec"].(object)["template"].(object)["spec"].(object)
}

// The pod of `helm test` runs where registrars may: other machines may be tainted, or have other processors.
func TestTestPod_runsWhereRegistrarsMay(t *testing.T) {
	t.Parallel()
	all := objects(t, `registrar={"nodeSelector":{"kubernetes.io/arch":"amd64"},"tolerations":[{"operator":"Exists"}]}`)
	got, want := all["Pod/tandem-test"]["spec"].(object), pod(all["StatefulSet/tandem-registrar"])
	for _, field := range []string{"nodeSelector", "tolerations"} {
		if diff := cmp.Diff(want[field], got[field]); diff != "" || want[field] == nil {
			t.Errorf("%s (-registrars +test):\n%s", field, diff)
		}
	}
}

// A container beside the node, perhaps one that a mesh adds, may ask for nothing: Kubernetes then knows no load of the whole pod.
func TestAutoscaling_measuresTheNodeAlone(t *testing.T) {
	t.Parallel()
	spec := objects(t, "node.autoscaling.enabled=true")["HorizontalPodAutoscaler/tandem-node"]["spec"].(object)
	want := []any{object{"type": "ContainerResource", "containerResource": object{
		"name": "cpu", "container": "node", "target": object{"type": "Utilization", "averageUtilization": 80},
	}}}
	if diff := cmp.Diff(want, spec["metrics"]); diff != "" {
		t.Errorf("metrics (-want +got):\n%s", diff)
	}
}

// Some who read YAML, like Flux and kustomize, refuse an object that says a label twice.
func TestServiceMonitor_hasEachLabelOnce(t *testing.T) {
	t.Parallel()
	all := objects(t, `commonLabels={"release":"a","team":"b"}`, `serviceMonitor={"enabled":true,"labels":{"release":"prometheus"}}`)
	labels := all["ServiceMonitor/tandem"]["metadata"].(object)["labels"].(object)
	if labels["release"] != "prometheus" || labels["team"] != "b" || labels["app.kubernetes.io/instance"] != "tandem" {
		t.Errorf("labels are %v", labels)
	}
}

// As in all values of helm, null takes away what is there otherwise. A limit that is null would be one of 0.
func TestGroup_takesAwayWithNull(t *testing.T) {
	t.Parallel()
	all := objects(t, `nodes.big.resources.limits.memory=null`)
	resources := pod(all["Deployment/tandem-node-big"])["containers"].([]any)[0].(object)["resources"]
	if diff := cmp.Diff(object{"requests": object{"cpu": "50m", "memory": "64Mi"}, "limits": object{}}, resources); diff != "" {
		t.Errorf("resources (-want +got):\n%s", diff)
	}
	all = objects(t, `nodes.big.resources=null`)
	if resources := pod(all["Deployment/tandem-node-big"])["containers"].([]any)[0].(object)["resources"]; resources != nil {
		t.Errorf("resources are %v, want none", resources)
	}
}

// The cluster autoscaler removes no machine with a pod that has an emptyDir, unless the pod says that nothing in it is worth that.
func TestPods_letTheirMachinesGo(t *testing.T) {
	t.Parallel()
	all := objects(t)
	for _, name := range []string{"StatefulSet/tandem-registrar", "Deployment/tandem-node"} {
		var local []string
		for _, v := range pod(all[name])["volumes"].([]any) {
			if v := v.(object); v["emptyDir"] != nil {
				local = append(local, v["name"].(string))
			}
		}
		meta := all[name]["spec"].(object)["template"].(object)["metadata"].(object)
		annotations, _ := meta["annotations"].(object)
		if got, want := annotations["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"], strings.Join(local, ","); got != want {
			t.Errorf("%s lets %v go, want %s", name, got, want)
		}
	}
}

// The chart does not know the settings of pools. It must keep their false, empty and large values, also where a
// group overrides what all nodes have.
func TestPools_reachTheNodeUnchanged(t *testing.T) {
	t.Parallel()
	const pool = `{
		"protocol": "http", "command": ["llama-server", "--port", "$PORT", "-c", 1048576], "env": {"HOST": "127.0.0.1:${PORT}"},
		"concurrency": 64, "keep": false, "inherit": [], "idle_timeout": "10m", "recycle": {"memory": 8589934592},
		"slots": [{"CUDA_VISIBLE_DEVICES": 0}, {"CUDA_VISIBLE_DEVICES": ""}],
		"http": {"health": "/health?a=1&b=2", "calls": {"models": "GET /v1/models"}, "streams": {"chat": "/v1/chat/completions"}}}`
	all := objects(t, `node.config.pools.llm={"command": ["true"], "keep": true}`, "nodes.default.config.pools.llm="+pool)
	var got struct{ Pools map[string]object }
	var want object
	text := all["ConfigMap/tandem-node"]["data"].(object)["node.yaml"].(string)
	if err := errors.Join(yaml.Unmarshal([]byte(text), &got), yaml.Unmarshal([]byte(strings.ReplaceAll(pool, "\t", "")), &want)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got.Pools["llm"]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// With watchConfig, only settings that a node cannot reload replace its pods.
func TestWatchConfig_keepsThePods(t *testing.T) {
	t.Parallel()
	pod := func(config string) string {
		return fmt.Sprint(objects(t, "node.watchConfig=true", "node.config="+config)["Deployment/tandem-node"]["spec"])
	}
	first := pod(`{"pools":{"a":{"command":["a"]}}}`)
	if !strings.Contains(first, "--watch-config") || first != pod(`{"pools":{"b":{"command":["b"]}},"tools":{"b":{"description":"B."}}}`) {
		t.Errorf("want the same watching pods for other pools and tools, got %s", first)
	}
	if first == pod(`{"pools":{"a":{"command":["a"]}},"log_level":"debug"}`) {
		t.Error("another log level does not replace the pods")
	}
}

func TestPods_takeProbesSchedulersAndHostAliases(t *testing.T) {
	t.Parallel()
	const aliases = `[{"ip":"10.0.0.5","hostnames":["db"]}]`
	const values = `{"schedulerName":"volcano","hostAliases":` + aliases + `,"livenessProbe":{"timeoutSeconds":9}}`
	all := objects(t, "registrar="+values, "node="+values, `tls.secret="tls"`,
		`nodes.a={"startupProbe":{"exec":{"command":["ok"]}},"readinessProbe":{"httpGet":{"path":"/x"}}}`)
	registrar, node := pod(all["StatefulSet/tandem-registrar"]), pod(all["Deployment/tandem-node-a"])
	for _, spec := range []any{registrar, node, pod(all["Deployment/tandem-handover"]), all["Pod/tandem-test"]["spec"]} {
		wantYAML(t, at(spec, "schedulerName"), "volcano")
		wantYAML(t, at(spec, "hostAliases"), aliases)
	}
	const liveness = "{httpGet: {path: /livez, port: http, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 9}"
	wantYAML(t, at(registrar, "containers", 0, "livenessProbe"), liveness)
	wantYAML(t, at(node, "containers", 0, "livenessProbe"), liveness)
	wantYAML(t, at(node, "containers", 0, "startupProbe"), "{exec: {command: [ok]}, periodSeconds: 1, failureThreshold: 60}")
	wantYAML(t, at(node, "containers", 0, "readinessProbe", "httpGet"), "{path: /x, port: http, scheme: HTTPS}")
}

func TestPods_refuseAProbeWithTwoChecks(t *testing.T) {
	t.Parallel()
	sets := []string{"node.livenessProbe.tcpSocket.port=1", "nodes.a.livenessProbe.httpGet.path=/x"}
	refused(t, sets, "nodes.a.livenessProbe may have only one of")
}
