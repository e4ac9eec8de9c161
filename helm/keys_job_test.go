package helm_test

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/kubekeys"
)

// keysJob returns the Job that creates the keys and its name, or nil.
func keysJob(all map[string]object) (job object, name string) {
	for name, o := range all {
		if strings.HasPrefix(name, "Job/tandem-keys") {
			return o, name
		}
	}
	return nil, ""
}

// renderWithJob returns a new rendering that has the Job, for servers or for plain registrars.
func renderWithJob(t *testing.T, isServer bool) string {
	t.Helper()
	if isServer {
		return renderValues(t, "server: {enabled: true}")
	}
	return renderValues(t, "keys: {creator: job}")
}

// runKeysJob does what the Job in the rendered text asks for, with api as the API server.
func runKeysJob(t *testing.T, text string, api http.Handler) (created bool, err error) {
	t.Helper()
	job, _ := keysJob(byName(t, text))
	variable := mainContainer(job)["env"].([]any)[0].(object)
	var s kubekeys.Secret
	if err := json.Unmarshal([]byte(variable["value"].(string)), &s); err != nil || variable["name"] != kubekeys.Variable {
		t.Fatalf("the Job has the variable %v: %v", variable, err)
	}
	server := httptest.NewTLSServer(api)
	defer server.Close()
	s.Account = t.TempDir()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"token": "t", "namespace": "prod", "ca.crt": string(authority)} {
		if err := os.WriteFile(filepath.Join(s.Account, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return s.Create(t.Context(), server.Listener.Addr().String())
}

// secretOfJob returns the Secret that the Job creates in an empty cluster.
func secretOfJob(t *testing.T, isServer bool) (s secret) {
	t.Helper()
	api := http.NewServeMux()
	api.Handle("/", answerWith(http.StatusNotFound, `{"reason": "NotFound"}`))
	api.HandleFunc("POST /api/v1/namespaces/prod/secrets", func(w http.ResponseWriter, r *http.Request) {
		if err := json.NewDecoder(r.Body).Decode(&s); err != nil || r.Header.Get("Authorization") != "Bearer t" {
			t.Errorf("a request with the headers %v: %v", r.Header, err)
		}
		fmt.Fprint(w, "{}")
	})
	if created, err := runKeysJob(t, renderWithJob(t, isServer), api); !created {
		t.Fatalf("the Job created no Secret: %v", err)
	}
	return s
}

func answerWith(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, status) }
}

// Argo CD renders the chart for each sync. Even an empty Secret would make kubectl apply remove earlier keys.
func TestKeys_secondSyncChangesNothing(t *testing.T) {
	t.Parallel()
	for _, isServer := range []bool{false, true} {
		first, second := renderWithJob(t, isServer), renderWithJob(t, isServer)
		if second != first {
			t.Errorf("server.enabled=%v: the second rendering differs from the first", isServer)
		}
		if len(secrets(t, second)) > 0 {
			t.Errorf("server.enabled=%v: a Secret is rendered, which would replace that of the cluster", isServer)
		}
	}
}

func TestKeysJob_createsTheFilesOfTheHook(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]func(*testing.T, secret){"default": checkKeys, "server": checkServerKeys} {
		made := secretOfJob(t, name == "server")
		check(t, made)
		hook := secretsOfInstall(t, name == "server")["pre-install,pre-upgrade"]
		if got, want := slices.Sorted(maps.Keys(made.Data)), slices.Sorted(maps.Keys(hook.Data)); !slices.Equal(got, want) {
			t.Errorf("%s: the files are %v, want %v", name, got, want)
		}
		if made.Metadata.Name != "tandem-keys" || made.Metadata.Labels["app.kubernetes.io/instance"] != "" {
			t.Errorf("%s: got %+v, want tandem-keys without the label by which Argo CD prunes", name, made.Metadata)
		}
	}
}

func TestKeysJob_succeedsOnlyIfTheSecretExists(t *testing.T) {
	t.Parallel()
	waiting, accepted := answerWith(200, `{"status": {"replicas": 3}}`), answerWith(201, "{}")
	for want, answers := range map[string]struct{ servers, create http.Handler }{
		"true <nil>":                {waiting, accepted},
		"false <nil>":               {waiting, answerWith(409, `{"reason": "AlreadyExists"}`)},
		"409 Conflict: quota":       {waiting, answerWith(409, `{"reason": "Conflict", "message": "quota"}`)},
		"502 Bad Gateway":           {waiting, answerWith(502, "<html>")},
		"403 Forbidden":             {answerWith(403, "{}"), accepted},
		"false servers are running": {answerWith(200, `{"status": {"readyReplicas": 1}}`), accepted},
	} {
		api := http.NewServeMux()
		api.Handle("GET /apis/apps/v1/namespaces/prod/statefulsets/tandem-registrar", answers.servers)
		api.Handle("POST /api/v1/namespaces/prod/secrets", answers.create)
		if got := fmt.Sprint(runKeysJob(t, render(t, "server"), api)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestKeysJob_hasANameForEachPod(t *testing.T) {
	t.Parallel()
	usual, usualName := keysJob(objects(t, `keys.creator="job"`))
	for value, want := range map[string]any{
		`image.repository="mine:1"`: "mine:1",
		`keys.image="other:1"`:      "other:1",

		`patches=[{"kind":"Job","spec":{"template":{"spec":{"containers":[{"name":"keys","image":"a"}]}}}}]`: "a",
		`patches=[{"kind":"Secret","metadata":{"labels":{"backup":"daily"}}}]`:                               mainContainer(usual)["image"],
	} {
		job, name := keysJob(objects(t, `keys.creator="job"`, value))
		if got := mainContainer(job)["image"]; got != want || name == usualName {
			t.Errorf("%s: %s has the image %v, want a new name and %v", value, name, got, want)
		}
	}
}

func TestKeys_haveOneCreatorAtMost(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]struct{ hasHook, hasJob bool }{
		"{}":                        {hasHook: true},
		"{keys: {creator: job}}":    {hasJob: true},
		"{server: {enabled: true}}": {hasJob: true},

		"{keys: {creator: hook}, server: {enabled: true}}": {hasHook: true},
		"{keys: {creator: job, existingSecret: mine}}":     {},
		"{keys: {creator: job}, insecure: true}":           {},
	} {
		all := byName(t, renderValues(t, values))
		job, _ := keysJob(all)
		_, hasHook := all["Secret/tandem-keys"]
		if hasHook != want.hasHook || (job != nil) != want.hasJob {
			t.Errorf("%s: hook %v and Job %v, want %+v", values, hasHook, job != nil, want)
		}
	}
}
