package helm_test

import (
	"encoding/base64"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestServers_takeTheKeysOfTheSecretAndNodesGetFew(t *testing.T) {
	t.Parallel()
	all := secretsOfInstall(t, true)
	if len(all) != 1 {
		t.Fatalf("there are %d Secrets, want none that an uninstall removes", len(all))
	}
	checkServerKeys(t, all["pre-install,pre-upgrade"])
	const items = "items:[map[key:node path:node] map[key:node-tokens path:tokens] map[key:ca.crt path:ca.crt]]"
	if got := fmt.Sprint(pod(byName(t, render(t, "server"))["Deployment/tandem-node"])["volumes"]); !strings.Contains(got, items) {
		t.Errorf("nodes have the volumes %s", got)
	}
}

// checkServerKeys checks that servers and their nodes can use the Secret.
func checkServerKeys(t *testing.T, made secret) {
	t.Helper()
	seed := t.TempDir()
	for name, data := range made.Data {
		text, err := base64.StdEncoding.DecodeString(data)
		if err != nil {
			t.Fatal(err)
		}
		if err = os.WriteFile(filepath.Join(seed, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	state, err := enroll.OpenSeeded(t.TempDir(), seed)
	if err == nil {
		_, _, err = state.Mint(enroll.Token{Kind: enroll.Login, Owner: "ann", Scopes: []keys.Scope{keys.Call}})
	}
	if err != nil || state.AccessOfMachines("shop") != owners.Open || state.AccessOfMachines("ann") == owners.Open {
		t.Errorf("want a server whose machines may work for all owners but logins; the error is %v", err)
	}
	if got, want := read(t, seed+"/node-tokens"), "observe "+read(t, seed+"/metrics-token")+"\n"; got != want {
		t.Errorf("nodes have the tokens %q, want %q", got, want)
	}
}

func TestServers_refuseWhatTheyCannotHave(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"insecure=true":                     "set insecure=false",
		"nats.url=nats://n:1":               "remove nats.url",
		"realm=blue":                        "remove realm",
		"tls.secret=x":                      "remove tls",
		"gateway.service.type=LoadBalancer": "the gateway is at /gateway",
		"server.nodePort=30840":             "needs registrar.service.type=NodePort",
	} {
		refused(t, []string{"server.enabled=true", set}, want)
	}
}

func TestServers_neitherReplaceRegistrarsNorAreReplaced(t *testing.T) {
	t.Parallel()
	const set, secret = "/apis/apps/v1/namespaces/prod/statefulsets/tandem-registrar", "/api/v1/namespaces/prod/secrets/tandem-keys"
	running := func(command string) object {
		containers := []object{{"image": "tandem", "args": []string{command}}}
		return object{"kind": "StatefulSet", "apiVersion": "apps/v1", "spec": object{"replicas": 1, "template": object{"spec": object{"containers": containers}}}}
	}
	for _, c := range []struct {
		path     string
		there    object
		isServer bool
		want     string
	}{
		{set, running("serve"), true, "server.enabled was false, and cannot change"},
		{set, running("server"), false, "server.enabled was true, and cannot change"},
		{secret, object{"kind": "Secret", "apiVersion": "v1", "data": object{"node": "b2xk"}}, true, "tandem-keys has no ca.crt"},
	} {
		api := httptest.NewServer(kubernetesWith(t, c.path, c.there))
		_, stderr, _ := helm(t, "template", "tandem", "tandem", "--namespace=prod", "--dry-run=server", "--kube-apiserver="+api.URL,
			fmt.Sprint("--set=server.enabled=", c.isServer))
		api.Close()
		if !strings.Contains(stderr, c.want) {
			t.Errorf("got %q, want %q", stderr, c.want)
		}
	}
}

func TestServers_addThePortOfTheirWayInToTheAddress(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"registrar.service.type=LoadBalancer":                   "8400",
		"registrar.service.type=NodePort,server.nodePort=30840": "30840",
		"registrar.ingress.enabled=true":                        "443",
	} {
		out, problem, err := helm(t, "template", "tandem", "tandem", "--set=server.enabled=true,server.address=a.example,"+set)
		if err != nil || !strings.Contains(out, "--front=a.example:"+want+"\n") {
			t.Errorf("with %s, the front lacks the port %s: %v %s", set, want, err, problem)
		}
	}
}
