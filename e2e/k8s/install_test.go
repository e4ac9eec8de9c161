//go:build linux

package k8s_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// The default values give a healthy cluster, and the commands in the chart's notes work.
func TestInstall_needsNoValues(t *testing.T) {
	r := install(t)
	t.Run("idle memory", func(t *testing.T) { r.checkMemory(t, "an idle", 60) })
	t.Run("helm test passes", func(t *testing.T) {
		run(t, "helm", "test", "tandem", "--namespace="+r.namespace, "--timeout="+waitTimeout.String())
	})
	t.Run("every command of the notes works", func(t *testing.T) { r.followNotes(t) })
	t.Run("contexts go from pod to pod", func(t *testing.T) {
		if got := r.inside(t, "node", "exec", "echo", "--json", `"hello"`); !strings.Contains(got, "hello") {
			t.Errorf("echo from another pod answers %q", got)
		}
	})
	// Work maps more pages of the program, which the kernel can share and drop.
	t.Run("memory after work", func(t *testing.T) { r.checkMemory(t, "a used", 60) })
}

// checkMemory checks that a registrar and a node each have at most maxResident MB, and that few are their own.
func (r *release) checkMemory(t *testing.T, state string, maxResident int) {
	t.Helper()
	const maxOwn = 20
	for component, command := range map[string]string{"registrar": "registrar", "node": "tandem"} {
		resident, own := r.process(t, r.pods(t, component)[0], command).memory(t)
		figure(t, "memory of "+state+" "+component, fmt.Sprintf("%d MB, its own %d MB", resident, own))
		if resident > maxResident || own > maxOwn {
			t.Errorf("the %s has %d MB, and %d are its own; want at most %d and %d", component, resident, own, maxResident, maxOwn)
		}
	}
}

// inside runs a command in a registrar's pod.
func (r *release) inside(t *testing.T, args ...string) string {
	t.Helper()
	return r.kubectl(t, append([]string{"exec", "statefulset/tandem-registrar", "--"}, args...)...)
}

// followNotes runs the commands that the chart prints after an install, unchanged. A command that would run until
// Ctrl-C is stopped after its first output.
func (r *release) followNotes(t *testing.T) {
	t.Helper()
	dir, commands := t.TempDir(), 0
	for text := range strings.Lines(run(t, "helm", "get", "notes", "tandem", "--namespace="+r.namespace)) {
		text = strings.TrimSpace(text)
		name, _, _ := strings.Cut(text, " ")
		if !slices.Contains([]string{"kubectl", "helm", "tandem"}, name) {
			continue
		}
		commands++
		if strings.Contains(text, "port-forward") || strings.Contains(text, "watch") {
			start(t, "bash", "-c", "cd "+dir+" && exec "+text).prints(t, time.Time{}, `Forwarding|echo`)
		} else {
			run(t, "bash", "-c", "set -o pipefail; cd "+dir+" && "+text)
		}
	}
	if commands < 4 {
		t.Errorf("the notes have %d commands", commands)
	}
}

// The network policy blocks unknown pods, and admits those that follow the notes.
func TestNetworkPolicy_isEnforced(t *testing.T) {
	r := install(t, "nodes.default=null")
	ask := []string{"registrar", "status", "--registrar=http://tandem-registrar:8400", "--timeout=3s"}
	r.client(t, "friend", known, "tree")
	r.client(t, "stranger", nil, "tree")
	timeUntil(t, "a pod with the label reaches the registrar", func() error {
		_, err := r.try(append([]string{"exec", "friend", "--"}, ask...)...)
		return err
	})
	if out, err := r.try(append([]string{"exec", "stranger", "--"}, ask...)...); err == nil {
		t.Errorf("a pod without the label reaches the registrar:\n%s", out)
	}
}

// try runs kubectl and returns its error.
func (r *release) try(args ...string) (string, error) {
	return try("kubectl", append([]string{"--namespace=" + r.namespace}, args...)...)
}

// client is a pod that may join the cluster as the notes say: it has the label and
// the keys.
const client = `{
	"apiVersion": "v1", "kind": "Pod", "metadata": {"name": %q, "labels": %s},
	"spec": {
		"automountServiceAccountToken": false,
		"securityContext": {"runAsNonRoot": true, "fsGroup": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
		"volumes": [{"name": "keys", "projected": {"defaultMode": 288, "sources": [
			{"secret": {"name": "tandem-keys", "items": [{"key": "node", "path": "node"}, {"key": "tokens", "path": "tokens"}]}},
			{"secret": {"name": "tandem-tls", "optional": true, "items": [{"key": "ca.crt", "path": "ca.crt"}]}}
		]}}],
		"containers": [{
			"name": "client", "image": "` + testbed + `", "command": %s,
			"env": [{"name": "TANDEM_CLUSTER", "value": "nats://tandem-registrar:4222"}, {"name": "TANDEM_KEYS", "value": "/keys"}],
			"volumeMounts": [{"name": "keys", "mountPath": "/keys", "readOnly": true}],
			"securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}}
		}]
	}
}`

// client starts a pod that ends with the test.
func (r *release) client(t *testing.T, name string, labels map[string]string, command ...string) {
	t.Helper()
	r.apply(t, fmt.Sprintf(client, name, encode(t, labels), encode(t, command)))
	t.Cleanup(func() { r.kubectl(t, "delete", "pod", name, "--grace-period=5") })
	r.kubectl(t, "wait", "--for=condition=Ready", "pod/"+name, "--timeout="+waitTimeout.String())
}

// apply creates or changes an object.
func (r *release) apply(t *testing.T, object string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "object.json")
	if err := os.WriteFile(file, []byte(object), 0o600); err != nil {
		t.Fatal(err)
	}
	r.kubectl(t, "apply", "--filename="+file)
}

// known is the label of pods that the network policy lets in.
var known = map[string]string{"tandem-client": "true"}

// A registrar needs little memory for many names.
func TestRegistrar_carriesManyActors(t *testing.T) {
	const actors, most = 10_000, 120
	r := install(t, "nodes.default=null")
	r.client(t, "many", known, "load", "--calls=0", "--streams=0", fmt.Sprint("--actors=", actors))
	timeUntil(t, "the registrar knows all actors", func() error {
		status := decode[struct{ Actors int }](t, r.inside(t, "registrar", "status", "--output=json"))
		if status.Actors < actors {
			return fmt.Errorf("it knows %d", status.Actors)
		}
		return nil
	})
	resident, own := r.process(t, r.pods(t, "registrar")[0], "registrar").memory(t)
	figure(t, fmt.Sprintf("memory of a registrar with %d actors", actors), fmt.Sprintf("%d MB, its own %d MB", resident, own))
	if resident > most {
		t.Errorf("the registrar has %d MB, want at most %d", resident, most)
	}
}

// An upgrade changes the image and values, and a rollback brings both back.
func TestUpgrade_canBeRolledBack(t *testing.T) {
	r := install(t)
	old := r.images(t)
	r.helm(t, "upgrade", "image.repository=localhost/tandem-e2e", "image.tag=v1", "node.replicas=2", "node.actors={echo,searcher}")
	if got := r.images(t); len(got) != 1 || got[testbed] != 3 {
		t.Errorf("after the upgrade pods run %v", got)
	}
	r.names(t, "searcher", 2)
	run(t, "helm", "rollback", "tandem", "1", "--namespace="+r.namespace, "--wait", "--timeout="+waitTimeout.String())
	timeUntil(t, "the old pods are back", func() error {
		if got := r.images(t); fmt.Sprint(got) != fmt.Sprint(old) {
			return fmt.Errorf("pods run %v, want %v", got, old)
		}
		return nil
	})
	r.names(t, "searcher", 0)
	r.names(t, "echo", 3)
}

// images counts the pods of the release by their image.
func (r *release) images(t *testing.T) map[string]int {
	t.Helper()
	all := map[string]int{}
	for _, component := range []string{"registrar", "node"} {
		for _, p := range r.pods(t, component) {
			all[p.Spec.Containers[0].Image]++
		}
	}
	return all
}

// names waits until the registrars know n actors of that name.
func (r *release) names(t *testing.T, name string, n int) {
	t.Helper()
	timeUntil(t, fmt.Sprintf("there are %d actors %q", n, name), func() error {
		out, err := r.try("exec", "statefulset/tandem-registrar", "--", "registrar", "list", name, "--output=json")
		if err != nil {
			return err
		}
		var list struct{ Actors []json.RawMessage }
		if err := json.Unmarshal([]byte(out), &list); err != nil {
			return err
		}
		if len(list.Actors) != n {
			return fmt.Errorf("there are %d:\n%s", len(list.Actors), out)
		}
		return nil
	})
}
