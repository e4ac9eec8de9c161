package helm_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// installed returns a kubeconfig for a server that has only a StatefulSet with that many registrars, of that
// version of the chart and with that image.
func installed(t *testing.T, replicas int, chart, image string) string {
	t.Helper()
	return kubeconfigWith(t, map[string]string{statefulSets + "tandem-registrar": fmt.Sprintf(
		`{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "r", "labels": {"helm.sh/chart": "tandem-%s"}},
		"spec": {"replicas": %d, "template": {"spec": {"containers": [{"image": %q}]}}}}`, chart, replicas, image)})
}

const statefulSets = "/apis/apps/v1/namespaces/default/statefulsets/"

// kubeconfigWith returns a kubeconfig for a server that has only these objects, by their paths.
func kubeconfigWith(t *testing.T, there map[string]string) string {
	t.Helper()
	answers := map[string]string{
		"/version":      `{"major": "1", "minor": "34", "gitVersion": "v1.34.0"}`,
		"/api/v1":       `{"groupVersion": "v1", "resources": [{"name": "secrets", "namespaced": true, "kind": "Secret"}]}`,
		"/apis/apps/v1": `{"groupVersion": "apps/v1", "resources": [{"name": "statefulsets", "namespaced": true, "kind": "StatefulSet"}]}`,
		"/api":          `{"versions": ["v1"]}`,
		"/apis":         `{"groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]}]}`,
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
		// The server knows too few kinds for what follows the rendering, so only the chart's own refusal counts.
		_, stderr, _ := helm(t, "template", "tandem", "tandem", "--dry-run=server", "--namespace=default",
			"--kubeconfig="+installed(t, c.from, "0.6.0", "tandem:0.6.0"), fmt.Sprint("--set=registrar.replicas=", c.to))
		if strings.Contains(stderr, "singletons could end") != (c.refusal != "") || !strings.Contains(stderr, c.refusal) {
			t.Errorf("from %d to %d: got %q, want the refusal %q", c.from, c.to, stderr, c.refusal)
		}
	}
}

func TestUpgrade_ofALoneRegistrarHasAHandover(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{
		"registrar.replicas=1":               true,
		"registrar.handover=null":            true, // As with the values of an earlier release.
		"registrar.handover=false":           false,
		`image.tag="0.4.0"`:                  false,
		`image.tag="0.3.0"`:                  false,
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

func TestUpgrade_refusesOnlyAReleaseThatIsTooOld(t *testing.T) {
	t.Parallel()
	const ours = "ghcr.io/tandem-actors/tandem:"
	for _, c := range []struct {
		chart, image, nextTag string
		replicas              int
		isRefused             bool
	}{
		{"0.1.0", ours + "custom", "", 3, true},
		{"0.4.0", ours + "0.1.0", "", 1, true},
		{"0.1.0", ours + "0.1.0", "", 0, false},
		{"0.1.0", ours + "custom", "custom", 1, false},
		{"0.1.0", ours + "0.6.0", "custom", 1, false},
		{"0.1.0", ours + "0.1.0", "0.4.0", 1, false},
		{"0.4.0", ours + "0.4.0", "", 1, true},
		{"0.4.0", ours + "custom", "", 1, true},
		{"0.5.0", ours + "0.5.0", "", 1, true},
		{"0.5.0", ours + "0.5.0", "0.5.0", 1, false},
		{"0.5.0", "localhost/tandem-earlier:0.6.0", "", 1, true},
		{"0.6.0", ours + "0.5.0", "", 1, true},
		{"0.6.0", ours + "0.6.0", "custom", 1, false},
		{"0.6.0", ours + "custom", "", 1, false},
		{"0.10.0", ours + "0.10.0", "", 1, false},
		{"0.6.0", "example.com/tandem:0.1.0", "", 1, false}, // Its owner has chosen that number.
	} {
		_, stderr, _ := helm(t, "template", "tandem", "tandem", "--dry-run=server", "--namespace=default",
			"--kubeconfig="+installed(t, c.replicas, c.chart, c.image), "--set-string=image.tag="+c.nextTag)
		if strings.Contains(stderr, "through each release") != c.isRefused || strings.Contains(stderr, "templates/") != c.isRefused {
			t.Errorf("%+v: got %q", c, stderr)
		}
	}
}

func TestNotes_nameCommandsThatTheImageHas(t *testing.T) {
	t.Parallel()
	for tag, want := range map[string]string{"": "-- tandem actors\n", "0.4.0": "-- tandem registrar list\n"} {
		notes, stderr, err := helm(t, "install", "tandem", "tandem", "--dry-run=client", "--set-string=image.tag="+tag)
		if err != nil || !strings.Contains(notes, want) {
			t.Errorf("with the tag %q, the notes lack %q: %v\n%s", tag, want, err, stderr)
		}
	}
}
