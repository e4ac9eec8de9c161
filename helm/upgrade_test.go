package helm_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// protocol is the number that the chart records in the StatefulSet of the registrars.
var protocol = strconv.Itoa(release.Protocol)

// runningRegistrars returns a StatefulSet with that protocol number and so many pods. spec has the fields that say how it keeps its
// queue.
func runningRegistrars(number string, replicas int, spec string) string {
	annotations := "{}"
	if number != "" {
		annotations = fmt.Sprintf(`{"tandem-protocol": %q}`, number)
	}
	return fmt.Sprintf(`{"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"replicas": %d, %s},
		"metadata": {"name": "tandem-registrar", "annotations": %s, "labels": {"helm.sh/chart": "tandem-0.7.0"}}}`, replicas, spec, annotations)
}

// The ways in which running registrars keep their queue.
const (
	inPods     = `"template": {"spec": {"containers": [{}]}}`
	inHandover = `"template": {"spec": {"containers": [{"env": [{"name": "TANDEM_HANDOVER"}]}]}}`
	inDatabase = `"template": {"spec": {"containers": [{}], "volumes": [{"name": "database"}]}}`
	inVolumes  = inPods + `, "volumeClaimTemplates": [{"metadata": {"name": "state"},
		"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "3Gi"}}}}]`
)

// runningNodes returns a Deployment of the Helm release instance, with further fields of its metadata.
func runningNodes(instance string, replicas int, metadata string) string {
	return fmt.Sprintf(`{"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"replicas": %d}, "metadata": {"name": "n", %s "labels":
		{"app.kubernetes.io/name": "tandem", "app.kubernetes.io/instance": %q, "app.kubernetes.io/component": "node"}}}`, replicas, metadata, instance)
}

// refusalOf returns what the chart says against an upgrade of these registrars and Deployments, if anything.
func refusalOf(t *testing.T, registrars, deployments string, values ...string) string {
	t.Helper()
	args := []string{"template", "tandem", "tandem", "--dry-run=server", "--namespace=default", "--kubeconfig=" + kubeconfigWith(t, map[string]string{
		statefulSets + "tandem-registrar":              registrars,
		strings.TrimSuffix(statefulSets, "/"):          `{"apiVersion": "apps/v1", "kind": "StatefulSetList", "items": [` + registrars + `]}`,
		"/apis/apps/v1/namespaces/default/deployments": `{"apiVersion": "apps/v1", "kind": "DeploymentList", "items": [` + deployments + `]}`,
	})}
	for _, v := range values {
		args = append(args, "--set="+v)
	}
	// The server knows too few kinds for what follows the rendering, so only errors of the templates count.
	_, stderr, _ := helm(t, args...)
	_, refusal, _ := strings.Cut(stderr, "tandem/templates/")
	return refusal
}

const statefulSets = "/apis/apps/v1/namespaces/default/statefulsets/"

// kubeconfigWith returns a kubeconfig for a server that has only these objects, by their paths.
func kubeconfigWith(t *testing.T, there map[string]string) string {
	t.Helper()
	answers := map[string]string{
		"/version": `{"major": "1", "minor": "34", "gitVersion": "v1.34.0"}`,
		"/api/v1":  `{"groupVersion": "v1", "resources": [{"name": "secrets", "namespaced": true, "kind": "Secret"}]}`,
		"/apis/apps/v1": `{"groupVersion": "apps/v1", "resources": [{"name": "statefulsets", "namespaced": true, "kind": "StatefulSet"},
			{"name": "deployments", "namespaced": true, "kind": "Deployment"}]}`,
		"/api":  `{"versions": ["v1"]}`,
		"/apis": `{"groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]}]}`,
	}
	maps.Copy(answers, there)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if answers[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write([]byte(answers[r.URL.Path]))
	}))
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "kubeconfig")
	config := `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}], "clusters": [{"name": "c", "cluster": {"server": %q}}]}`
	if err := os.WriteFile(path, fmt.Appendf(nil, config, server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestUpgrade_refusesAStepThatCouldEndSingletons(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to int
		refusal  string
	}{{1, 3, ""}, {1, 4, "go to 3 first"}, {3, 7, ""}, {3, 9, "go to 7 first"}, {0, 3, ""}} {
		stderr := refusalOf(t, runningRegistrars(protocol, c.from, inPods), "", fmt.Sprint("registrar.replicas=", c.to))
		if strings.Contains(stderr, "singletons could end") != (c.refusal != "") || !strings.Contains(stderr, c.refusal) {
			t.Errorf("from %d to %d: got %q, want the refusal %q", c.from, c.to, stderr, c.refusal)
		}
	}
}

func TestUpgrade_toAnotherProtocolKeepsTheVolumes(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{0, 3} {
		stderr := refusalOf(t, runningRegistrars("", replicas, inVolumes), "", "registrar.replicas=3")
		if !strings.Contains(stderr, "registrar.persistence.enabled") || strings.Contains(stderr, "tandem backup") {
			t.Errorf("with %d pods: %s", replicas, stderr)
		}
	}
}

func TestUpgrade_ofALoneRegistrarHasAHandover(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{
		"registrar.replicas=1":               true,
		"registrar.handover=null":            true, // As with --reuse-values.
		"registrar.handover=false":           false,
		"registrar.replicas=3":               false,
		"registrar.persistence.enabled=true": false,
		`registrar.database.secret="db"`:     false,
	} {
		all := objects(t, value)
		hasPod := all["Deployment/tandem-handover"] != nil
		isUsed := strings.Contains(fmt.Sprint(mainContainer(all["StatefulSet/tandem-registrar"])["env"]), "tandem-handover:7948")
		if hasPod != want || isUsed != want {
			t.Errorf("%s: a handover pod exists: %v, and is used: %v; want %v", value, hasPod, isUsed, want)
		}
	}
}

func TestUpgrade_toAnotherProtocolIsRefusedWithItsSteps(t *testing.T) {
	t.Parallel()
	const (
		backUp         = "kubectl -n default exec tandem-registrar-0 -- tandem backup - > history.backup"
		stopNodes      = "delete deployment,statefulset --cascade=foreground -l app.kubernetes.io/instance=tandem,app.kubernetes.io/name=tandem,app.kubernetes.io/component=node"
		stopRegistrars = "kubectl -n default delete statefulset tandem-registrar --cascade=foreground"
		addVolumes     = "First add volumes"
		volumes        = "registrar.persistence.enabled=true"
		three          = "registrar.replicas=3"
	)
	nodes, draining := runningNodes("tandem", 3, ""), runningNodes("tandem", 0, `"deletionTimestamp": "2027-01-01T00:00:00Z",`)
	withStorage, withHandover := []string{backUp, stopNodes, stopRegistrars}, []string{backUp, stopNodes}
	withNeither := []string{addVolumes, backUp, stopNodes, stopRegistrars}
	for name, c := range map[string]struct {
		registrars, nodes string
		values, want      []string
	}{
		"the same number":             {runningRegistrars(protocol, 3, inVolumes), nodes, []string{three, volumes}, nil},
		"a later number":              {runningRegistrars(protocol+"0", 3, inVolumes), nodes, []string{three, volumes}, withStorage},
		"volumes":                     {runningRegistrars("", 3, inVolumes), nodes, []string{three, volumes}, withStorage},
		"volumes without nodes":       {runningRegistrars("", 3, inVolumes), "", []string{three, volumes}, withStorage},
		"volumes with only nodes":     {runningRegistrars("", 0, inVolumes), nodes, []string{three, volumes}, withStorage},
		"volumes without pods":        {runningRegistrars("", 0, inVolumes), runningNodes("tandem", 0, ""), []string{three, volumes}, nil},
		"a database":                  {runningRegistrars("", 1, inDatabase), nodes, []string{"registrar.database.secret=db"}, withStorage},
		"three without storage":       {runningRegistrars("", 3, inPods), nodes, []string{three}, withNeither},
		"one without a handover":      {runningRegistrars("", 1, inPods), "", nil, withNeither},
		"the default":                 {runningRegistrars("", 1, inHandover), nodes, nil, withHandover},
		"the default while it drains": {runningRegistrars("", 1, inHandover), draining, nil, withHandover},
		"the default without nodes":   {runningRegistrars("", 1, inHandover), runningNodes("other", 3, ""), nil, nil},
		"the default that grows":      {runningRegistrars("", 1, inHandover), "", []string{three}, withHandover},
	} {
		refusal := refusalOf(t, c.registrars, c.nodes, c.values...)
		got := slices.DeleteFunc(slices.Clone(withNeither), func(step string) bool { return !strings.Contains(refusal, step) })
		slices.SortFunc(got, func(a, b string) int { return strings.Index(refusal, a) - strings.Index(refusal, b) })
		if !slices.Equal(got, c.want) || (refusal == "") != (c.want == nil) {
			t.Errorf("%s: want the steps %q, got %s", name, c.want, refusal)
		}
	}
}

// The next upgrade compares this number, also if the values have annotations.
func TestUpgrade_recordsTheProtocol(t *testing.T) {
	t.Parallel()
	set := objects(t, `registrar.annotations={"team":"a"}`)["StatefulSet/tandem-registrar"]
	if got, want := set["metadata"].(object)["annotations"].(object), (object{"team": "a", "tandem-protocol": protocol}); !maps.Equal(got, want) {
		t.Errorf("the annotations are %v, want %v: Chart.yaml must have release.Protocol, and its first release", got, want)
	}
}

func TestImage_ofALowerProtocolIsRefused(t *testing.T) {
	t.Parallel()
	refused(t, []string{"image.tag=0.7.0"}, "cannot run ghcr.io/tandem-actors/tandem:0.7.0")
	refused(t, []string{"image.repository=tandem", "node.image.tag=0.7.0"}, "cannot run tandem:0.7.0")
	objects(t, `image.repository="example.com/tandem:0.1.0"`) // Its owner has chosen that number.
}
