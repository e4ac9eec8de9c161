package helm_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A secret is a Secret that the chart makes.
type secret struct {
	Kind     string
	Metadata struct {
		Name                string
		Labels, Annotations map[string]string
	}
	Data map[string]string
}

// secrets returns those among what the chart has rendered, by the hook they are.
func secrets(t *testing.T, text string) map[string]secret {
	t.Helper()
	all := make(map[string]secret)
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var s secret
		if err := d.Decode(&s); err == io.EOF {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		if s.Kind == "Secret" {
			all[s.Metadata.Annotations["helm.sh/hook"]] = s
		}
	}
}

// secretsOfInstall returns the Secrets of a Helm that is connected to an empty cluster.
func secretsOfInstall(t *testing.T, isServer bool) map[string]secret {
	t.Helper()
	api := httptest.NewServer(kubernetesWith(t, "/api/v1/namespaces/prod/secrets", object{"kind": "SecretList", "apiVersion": "v1", "items": []object{}}))
	defer api.Close()
	stdout, stderr, err := helm(t, "template", "tandem", "tandem", "--namespace=prod", "--dry-run=server",
		"--kube-apiserver="+api.URL, "--disable-openapi-validation", fmt.Sprint("--set=server.enabled=", isServer),
		"--set=nodes.default=null,networkPolicy.enabled=false,registrar.podDisruptionBudget=null")
	if err != nil || strings.Contains(stdout, "kind: Job") {
		t.Fatalf("want an install without a Job: %v\n%s", err, stderr)
	}
	return secrets(t, stdout)
}

func TestKeys_areFreshAndWork(t *testing.T) {
	t.Parallel()
	all := secretsOfInstall(t, false)
	made, removed := all["pre-install,pre-upgrade"], all["post-delete"]
	if len(all) != 2 || !maps.Equal(made.Data, removed.Data) {
		t.Fatalf("secrets are %v, want one twice: who applies both shall lose nothing", slices.Collect(maps.Keys(all)))
	}
	if again := secretsOfInstall(t, false); again["post-delete"].Data["node"] == made.Data["node"] {
		t.Error("two releases have the same keys")
	}
	checkKeys(t, made)
}

// checkKeys checks that registrars can use the Secret.
func checkKeys(t *testing.T, made secret) {
	t.Helper()
	dir := t.TempDir()
	for name, data := range made.Data {
		text, err := base64.StdEncoding.DecodeString(data)
		if err != nil {
			t.Fatal(err)
		}
		if err = os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{keys.Node, keys.Registrar} {
		if _, err := keys.OpenKeyring(dir, name); err != nil {
			t.Error(err)
		}
	}
	tokens := read(t, filepath.Join(dir, keys.Tokens))
	for name, scope := range map[string]string{"admin-token": "admin", "metrics-token": "observe"} {
		if line := scope + " " + read(t, filepath.Join(dir, name)) + "\n"; !strings.Contains(tokens, line) {
			t.Errorf("%s is not among the tokens, as %s", name, scope)
		}
	}
}

// An upgrade finds the keys, and makes no others.
func TestKeys_stayOverUpgrades(t *testing.T) {
	t.Parallel()
	old := map[string]string{"node": "b2xk", "registrar": "b2xk", "tokens": "b2xk"}
	api := httptest.NewServer(kubernetesWith(t, "/api/v1/namespaces/prod/secrets/tandem-keys", object{
		"kind": "Secret", "apiVersion": "v1", "metadata": object{"name": "tandem-keys"}, "data": old,
	}))
	defer api.Close()
	stdout, stderr, err := helm(t, "template", "tandem", "tandem", "--namespace=prod", "--is-upgrade", "--dry-run=server",
		"--kube-apiserver="+api.URL, "--disable-openapi-validation",
		"--set=nodes.default=null,networkPolicy.enabled=false,registrar.podDisruptionBudget=null")
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	all := secrets(t, stdout)
	if len(all) != 1 || !maps.Equal(all["post-delete"].Data, old) {
		t.Errorf("secrets are %v, want the old one, to be removed with the release", all)
	}
}

// kubernetesWith is as much of an API server as helm needs to look one object up.
func kubernetesWith(t *testing.T, path string, there object) http.HandlerFunc {
	kinds := func(version string, kinds ...string) object {
		var all []object
		for _, kind := range kinds {
			all = append(all, object{"name": strings.ToLower(kind) + "s", "kind": kind, "namespaced": true, "verbs": []string{"get"}})
		}
		return object{"kind": "APIResourceList", "groupVersion": version, "resources": all}
	}
	apps := object{"groupVersion": "apps/v1", "version": "v1"}
	answers := map[string]object{
		"/version":      {"major": "1", "minor": "36", "gitVersion": "v1.36.3"},
		"/api":          {"kind": "APIVersions", "versions": []string{"v1"}},
		"/api/v1":       kinds("v1", "Secret", "Service", "ServiceAccount", "Pod"),
		"/apis":         {"kind": "APIGroupList", "groups": []object{{"name": "apps", "versions": []object{apps}, "preferredVersion": apps}}},
		"/apis/apps/v1": kinds("apps/v1", "StatefulSet", "Deployment"),
		path:            there,
	}
	return func(w http.ResponseWriter, r *http.Request) {
		answer, ok := answers[r.URL.Path]
		w.Header().Set("Content-Type", "application/json")
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			answer = object{"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": http.StatusNotFound}
		}
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	}
}

func TestKeys_notesSayThatHooksAreNeeded(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"keys.creator=": true, "keys.creator=job": false, "keys.existingSecret=mine": false} {
		stdout, stderr, err := helm(t, "install", "tandem", "tandem", "--dry-run=client", "--no-hooks", "--set="+value)
		if err != nil {
			t.Fatalf("%v\n%s", err, stderr)
		}
		if got := strings.Contains(stdout, "If hooks are off"); got != want {
			t.Errorf("with %s, the notes speak of hooks: %t, want %t", value, got, want)
		}
	}
}
