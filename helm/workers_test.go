package helm_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// What a group needs to run one's own workers.

// mainContainer returns the first container of a workload.
func mainContainer(workload object) object { return pod(workload)["containers"].([]any)[0].(object) }

// appVersion returns the version of the image that the chart runs by default.
func appVersion(t *testing.T) string {
	t.Helper()
	return regexp.MustCompile(`appVersion: "(.+)"`).FindStringSubmatch(read(t, "tandem/Chart.yaml"))[1]
}

// eachGroup renders one group for each of the values, with the shared ones, and compares what look finds in its workload.
func eachGroup(t *testing.T, want map[string]string, look func(workload object) any, shared ...string) {
	t.Helper()
	names := make(map[string]string)
	for values := range want {
		names[values] = fmt.Sprint("g", len(names))
		shared = append(shared, "nodes."+names[values]+"="+values)
	}
	all := objects(t, shared...)
	for values, name := range names {
		workload := all["Deployment/tandem-node-"+name]
		if workload == nil {
			workload = all["StatefulSet/tandem-node-"+name]
		}
		if got := fmt.Sprint(look(workload)); got != want[values] {
			t.Errorf("%s: got %s, want %s", values, got, want[values])
		}
	}
}

func memoryLimit(workload object) any {
	return mainContainer(workload)["resources"].(object)["limits"].(object)["memory"]
}

func TestMemoryLimit_fitsTheOtherResources(t *testing.T) {
	t.Parallel()
	eachGroup(t, map[string]string{
		`{}`: "256Mi",
		`{"resources":{"requests":{"cpu":"500m","memory":"256Mi"},"limits":{"cpu":1,"ephemeral-storage":"9Gi"}}}`: "256Mi",

		`{"resources":{"limits":{"nvidia.com/gpu":0}}}`:                 "256Mi",
		`{"resources":{"limits":{"nvidia.com/gpu":1}}}`:                 "<nil>",
		`{"resources":{"claims":[{"name":"gpu"}]}}`:                     "<nil>",
		`{"resources":{"requests":{"cpu":"1500m"}}}`:                    "<nil>",
		`{"resources":{"requests":{"memory":"0.3G"}}}`:                  "<nil>",
		`{"resources":{"requests":{"memory":17179869184}}}`:             "<nil>",
		`{"resources":{"limits":{"memory":"256Mi","amd.com/gpu":"1"}}}`: "256Mi",
	}, memoryLimit)
	all := objects(t, `registrar.resources.requests.memory="1Gi"`, `node.resources.limits.memory="256Mi"`, `nodes.gpu.resources.limits={"nvidia.com/gpu":1}`)
	if got := memoryLimit(all["StatefulSet/tandem-registrar"]); got != nil {
		t.Errorf("registrars that ask for 1Gi have the limit %v", got)
	}
	if got := memoryLimit(all["Deployment/tandem-node-gpu"]); got != "256Mi" {
		t.Errorf("the limit is %v, want the one that was set for all groups", got)
	}
}

func TestCommand_isTandemUnlessItIsSet(t *testing.T) {
	t.Parallel()
	eachGroup(t, map[string]string{
		`{}`:                                 "[/bin/tandem]",
		`{"image":{"tag":"` + digest + `"}}`: "[/bin/tandem]",
		`{"image":{"repository":"x/media"}}`: "[/bin/tandem]",

		`{"image":{"repository":"x/media"},"command":["/opt/tandem"]}`: "[/opt/tandem]",
	}, func(workload object) any { return mainContainer(workload)["command"] })
}

// In Debian and Ubuntu, /bin is /usr/bin, so a copy of /bin/node would replace Node.js.
func TestRecipe_copiesOnlyTandem(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(read(t, "tandem/README.md"), "## Your own workers")
	copies := regexp.MustCompile(`(?m)^COPY --from.*`).FindAllString(section, -1)
	if want := []string{"COPY --from=tandem:" + appVersion(t) + " /bin/tandem /bin/tandem"}; !slices.Equal(copies, want) {
		t.Errorf("the recipe has %q, want %q", copies, want)
	}
	values := filepath.Join(t.TempDir(), "values.yaml")
	_, text, _ := strings.Cut(section, "```yaml")
	text, _, _ = strings.Cut(text, "```")
	if err := os.WriteFile(values, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	stdout, stderr, err := helm(t, "install", "tandem", "tandem", "--dry-run=client", "--values="+values,
		`--set-json=nodes.plain={"image":{"repository":"x"},"config":{"pools":{"p":{"command":["p"]}}}}`)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	for _, text := range []string{"nodes.model share a memory limit of 4Gi", "nodes.plain share a memory limit of 256Mi"} {
		if !strings.Contains(stdout, text) {
			t.Errorf("the notes lack %q", text)
		}
	}
}

// Each directory that a node writes to has one volume, since the root is read-only.
func TestDirectories_haveOneVolumeEach(t *testing.T) {
	t.Parallel()
	const state = "[tandem-node-state=/var/lib/tandem-node "
	const mine = `"extraVolumes":[{"name":"mine","emptyDir":{}}],"extraVolumeMounts":[{"name":"mine","mountPath":`
	eachGroup(t, map[string]string{
		`{` + mine + `"/tmp/"}]}`:       state + "mine=/tmp/] [tandem-node-state tmp mine]",
		`{` + mine + `"/tmp/models"}]}`: state + "tmp=/tmp mine=/tmp/models] [tandem-node-state tmp mine]",
		`{"extraVolumes":[{"name":"tmp","emptyDir":{}}],"extraVolumeMounts":[{"name":"tmp","mountPath":"/tmp"}]}`: state + "tmp=/tmp] [tandem-node-state tmp]",

		`{"kind":"StatefulSet","volumeClaimTemplates":[{"metadata":{"name":"tmp"}}]}`: "[tmp=/tmp] []",

		`{` + mine + `"/var/lib"}]}`:             state + "tmp=/tmp mine=/var/lib] [tandem-node-state tmp mine]",
		`{` + mine + `"/var/lib/tandem-node"}]}`: "[tmp=/tmp mine=/var/lib/tandem-node] [tmp mine]",

		`{"config":{"run_log_dir":"/logs","state_dir":"/tmp/state"}}`:                 "[tandem-run-logs=/logs tmp=/tmp] [tandem-run-logs tmp]",
		`{"config":{"run_log_dir":"/d/logs","state_dir":"/data"},` + mine + `"/d"}]}`: "[tandem-state=/data tmp=/tmp mine=/d] [tandem-state tmp mine]",
	}, func(workload object) any {
		var mounts, volumes []any
		for _, m := range mainContainer(workload)["volumeMounts"].([]any) {
			if m := m.(object); m["readOnly"] == nil {
				mounts = append(mounts, fmt.Sprint(m["name"], "=", m["mountPath"]))
			}
		}
		for _, v := range pod(workload)["volumes"].([]any) {
			if v := v.(object); v["emptyDir"] != nil {
				volumes = append(volumes, v["name"])
			}
		}
		return fmt.Sprint(mounts, volumes)
	})
}

func TestNodes_haveALeaseAndAVolumeForNotes(t *testing.T) {
	t.Parallel()
	const dir = "/var/lib/tandem-node"
	eachGroup(t, map[string]string{
		`{}`:                    "15m " + dir,
		`{"lostAfter":null}`:    "15m " + dir,
		`{"lostAfter":"10s"}`:   "10s " + dir,
		`{"lostAfter":"never"}`: "never " + dir,
		`{"lostAfter":""}`:      dir,

		`{"image":{"repository":"worker","tag":"1"}}`: "15m " + dir,

		`{"config":{"state_dir":"/data"}}`:                 "15m",
		`{"extraVolumes":[{"name":"tmp","ephemeral":{}}]}`: "15m",
	}, func(workload object) any {
		var got []string
		for _, v := range mainContainer(workload)["env"].([]any) {
			if v := v.(object); v["name"] == "TANDEM_LOST_AFTER" || v["name"] == "TANDEM_NOTES_VOLUME" {
				got = append(got, v["value"].(string))
			}
		}
		for _, arg := range mainContainer(workload)["args"].([]any) {
			if strings.HasPrefix(arg.(string), "--state-dir") {
				got = append(got, arg.(string))
			}
		}
		return strings.Join(got, " ")
	})
}

func TestNotes_keepNoMachineFromTheAutoscaler(t *testing.T) {
	t.Parallel()
	const key = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
	const own = `{"podAnnotations":{"` + key + `":"tmp,shm"}`
	eachGroup(t, map[string]string{
		`{}`:      "tandem-node-state,tmp",
		own + `}`: "tmp,shm,tandem-node-state",
	}, func(workload object) any {
		return workload["spec"].(object)["template"].(object)["metadata"].(object)["annotations"].(object)[key]
	})
}

func TestLostAfter_refusesWhatNodesWouldRefuse(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"9s", "144h1s", "soon"} {
		_, stderr, err := helm(t, "template", "tandem", "tandem", "--set=node.lostAfter="+text)
		if err == nil || !strings.Contains(stderr, "lostAfter") {
			t.Errorf("%s: got %v, %s; want a refusal", text, err, stderr)
		}
	}
}

func TestServiceAccount_mayBeAGroupsOwn(t *testing.T) {
	t.Parallel()
	all := objects(t, `nodes={"a":{"serviceAccount":{"create":true,"annotations":{"role":"a"},"mountToken":true}},"b":{"serviceAccount":{"name":"there"}},`+
		`"c":{"serviceAccount":{"create":true,"name":"both"}},"d":{"serviceAccount":{"create":true,"name":"both"}}}`)
	got := make(map[string]string)
	for name, o := range all {
		switch o["kind"] {
		case "ServiceAccount":
			got[name] = fmt.Sprint(o["metadata"].(object)["annotations"])
		case "Deployment", "StatefulSet":
			got[name] = fmt.Sprint(pod(o)["serviceAccountName"], " ", pod(o)["automountServiceAccountToken"])
		}
	}
	want := map[string]string{
		"ServiceAccount/tandem": "<nil>", "ServiceAccount/tandem-node-a": "map[role:a]", "ServiceAccount/both": "<nil>",
		"StatefulSet/tandem-registrar": "tandem false", "Deployment/tandem-handover": "tandem false", "Deployment/tandem-node": "tandem false",
		"Deployment/tandem-node-a": "tandem-node-a true", "Deployment/tandem-node-b": "there false",
		"Deployment/tandem-node-c": "both false", "Deployment/tandem-node-d": "both false",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("accounts (-want +got):\n%s", diff)
	}
}

func TestAnnotations_reachEveryObject(t *testing.T) {
	t.Parallel()
	all := objects(t, `commonAnnotations={"a":"all"}`, `node.annotations={"a":"own"}`, `registrar.annotations={"a":"own"}`,
		"serviceMonitor.enabled=true", `tls.issuerRef.name="ca"`, "gateway.ingress.enabled=true")
	for name, o := range all {
		want := "all"
		if o["kind"] == "Deployment" || o["kind"] == "StatefulSet" {
			want = "own"
		}
		if annotations, _ := o["metadata"].(object)["annotations"].(object); annotations["a"] != want {
			t.Errorf("%s has the annotations %v, want a: %s", name, annotations, want)
		}
	}
}

// Rules of Prometheus have braces of their own, so only a text is a template.
func TestExtraObjects_areInstalled(t *testing.T) {
	t.Parallel()
	all := objects(t, `extraObjects=[{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"x":"{{ $labels.instance }}"}},`+
		`"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\ndata: {x: {{ .Release.Namespace }} }"]`)
	for name, want := range map[string]string{"a": "map[x:{{ $labels.instance }}]", "b": "map[x:prod]"} {
		if got := fmt.Sprint(all["ConfigMap/"+name]["data"]); got != want {
			t.Errorf("%s has %s, want %s", name, got, want)
		}
	}
}

// The first step of an update changes only the registrars.
func TestLabels_haveTheVersionOfThePodsImage(t *testing.T) {
	t.Parallel()
	for name, workload := range objects(t, `node.image.tag="9.1.0"`) {
		isNode := strings.HasPrefix(name, "Deployment/tandem-node")
		if isPinned := strings.Contains(fmt.Sprint(workload["spec"]), "app.kubernetes.io/version:9.1.0"); isPinned != isNode {
			t.Errorf("the pods of %s have the pinned version: %t", name, isPinned)
		}
	}
}
