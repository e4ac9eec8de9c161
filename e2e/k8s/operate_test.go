//go:build linux

package k8s_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// The gateway answers every request while the only registrar, and with it the only NATS server, restarts.
func TestRestart_ofTheOnlyRegistrar(t *testing.T) {
	r := install(t, "registrar.replicas=3", "gateway.service.type=NodePort")
	for _, step := range []struct {
		name    string
		happens func(t *testing.T)
	}{
		{"three become one", func(t *testing.T) { r.helm(t, "upgrade", "gateway.service.type=NodePort") }},
		{"it restarts", func(t *testing.T) { r.restart(t, registrars) }},
	} {
		t.Run(step.name, func(t *testing.T) {
			r.request(t, echoes, func() {
				step.happens(t)
				r.names(t, "echo", 3)
				r.isWell(t)
			})
		})
	}
}

// A question is a request to the gateway.
type question struct {
	target, body string
	want         string        // a part of the right answer
	interval     time.Duration // between two of them under load
}

var echoes = question{target: "echo/echo", body: `"hello"`, want: "hello", interval: 20 * time.Millisecond}

// gateway returns the URL of the gateway's service, which must be a NodePort, and a token for it.
func (r *release) gateway(t *testing.T) (url, token string) {
	t.Helper()
	port := r.kubectl(t, "get", "service", "tandem-gateway", "--output=jsonpath={.spec.ports[0].nodePort}")
	machine := run(t, "kubectl", "get", "node", "m1", `--output=jsonpath={.status.addresses[?(@.type=="InternalIP")].address}`)
	token = r.kubectl(t, "get", "secret", "tandem-keys", `--output=go-template={{index .data "admin-token" | base64decode}}`)
	return "http://" + machine + ":" + port, token
}

// request asks the gateway's service q again and again while something happens, each time on a new connection. No
// request may fail.
func (r *release) request(t *testing.T, q question, happens func()) {
	t.Helper()
	url, token := r.gateway(t)
	ask := func() error { return q.post(url, token) }
	timeUntil(t, "the gateway answers", ask)

	var mu sync.Mutex
	var slowest time.Duration
	sent, failed := 0, map[string]int{}
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	wg.Go(func() {
		for tick := time.Tick(q.interval); ctx.Err() == nil; <-tick {
			sent++
			wg.Go(func() {
				begin := time.Now()
				err := ask()
				mu.Lock()
				defer mu.Unlock()
				slowest = max(slowest, time.Since(begin))
				if err != nil {
					failed[err.Error()]++
				}
			})
		}
	})
	happens()
	stop()
	wg.Wait()
	figure(t, "requests", sent)
	figure(t, "slowest", slowest)
	for why, n := range failed {
		t.Errorf("%d × %s", n, why)
	}
}

func (q question) post(url, token string) error {
	req, err := http.NewRequest(http.MethodPost, url+"/v1/actors/"+q.target, strings.NewReader(q.body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := (&http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || !strings.Contains(string(body), q.want)) {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return err
}

// isWell waits until registrar check finds nothing.
func (r *release) isWell(t *testing.T) {
	t.Helper()
	timeUntil(t, "registrar check passes", func() error {
		_, err := r.try("exec", registrars, "--", "registrar", "check", "--strict")
		return err
	})
}

// All three files change at once, as with cert-manager. Then the registrars restart, so that every
// connection is made anew.
func TestAuthority_isReplacedUnderLoad(t *testing.T) {
	r := prepare(t)
	issue := func() {
		dir := t.TempDir()
		testkit.NewAuthority(t).Equip(dir, testkit.Year, "tandem-registrar", "*.tandem-registrar-headless")
		r.apply(t, r.kubectl(t, "create", "secret", "generic", "tandem-tls", "--from-file="+dir, "--dry-run=client", "--output=json"))
	}
	issue()
	r.helm(t, "install", "tls.secret=tandem-tls", "registrar.replicas=3", "node.drainGrace=5s",
		"nodes.search.kind=StatefulSet", "nodes.search.replicas=2", "nodes.search.actors={searcher}")
	r.load(t)
	r.smoothly(func(t *testing.T) {
		issue()
		want := r.kubectl(t, "get", "secret", "tandem-tls", `--output=go-template={{index .data "ca.crt" | base64decode}}`)
		r.kubectl(t, "annotate", "pods", "--all", "renewed=true") // Otherwise kubelets look after a minute.
		for _, p := range decode[struct{ Items []pod }](t, r.kubectl(t, "get", "pods", "--output=json")).Items {
			timeUntil(t, p.Metadata.Name+" has the new files", func() error { return p.has("ca.crt", want) })
		}
		r.restart(t, registrars)
		r.isWell(t)
	})(t)
}

// has returns nil if a file among the pod's keys has that text.
func (p pod) has(file, want string) error {
	machine, err := os.ReadFile(filepath.Join(os.Getenv("RIG"), "state/pid", p.Spec.NodeName))
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join("/proc", strings.TrimSpace(string(machine)), "root/var/lib/kubelet/pods", p.Metadata.UID, "volumes/kubernetes.io~projected/keys", file))
	if err == nil && string(text) != want {
		err = errors.New("it has another text")
	}
	return err
}

// An upgrade leaves the number of nodes to an autoscaler that is not the chart's.
func TestReplicas_belongToAnAutoscaler(t *testing.T) {
	r := install(t, "node.replicas=null")
	r.kubectl(t, "autoscale", "deployment/tandem-node", "--min=2", "--max=4")
	r.names(t, "echo", 2)
	const state = "--output=jsonpath={.spec.replicas} replicas in generation {.metadata.generation}"
	before := r.kubectl(t, "get", "deployment/tandem-node", state)
	r.helm(t, "upgrade", "node.replicas=null", "registrar.service.annotations.upgraded=once")
	if after := r.kubectl(t, "get", "deployment/tandem-node", state); after != before {
		t.Errorf("after the upgrade there are %s, want %s", after, before)
	}
	r.names(t, "echo", 2)
}

// Without hooks, the keys are not created. The notes explain this, and their advice works.
func TestInstall_withoutHooks(t *testing.T) {
	r := prepare(t)
	if notes := run(t, "helm", "install", "tandem", chart, "--namespace="+r.namespace, "--no-hooks", "--set=nodes.default=null"); !strings.Contains(notes, "upgrade once with hooks") {
		t.Errorf("the notes do not say what to do:\n%s", notes)
	}
	r.helm(t, "upgrade", "nodes.default=null")
	r.isWell(t)
}

func TestInstall_withAJobInsteadOfHooks(t *testing.T) {
	r := prepare(t)
	run(t, "helm", "install", "tandem", chart, "--namespace="+r.namespace, "--no-hooks", "--wait", "--set=nodes.default=null,keys.creator=job")
	r.isWell(t)
}

func TestImage_hasLabels(t *testing.T) {
	needRig(t)
	archive, err := os.ReadFile(filepath.Join(os.Getenv("RIG"), "images/tandem.tar"))
	if err != nil {
		t.Fatal(err)
	}
	for _, label := range []string{`title":"tandem"`, `version":"\d+\.\d+\.\d+`, `revision":"[0-9a-f]{40}`} {
		if !regexp.MustCompile(`"org\.opencontainers\.image\.` + label).Match(archive) {
			t.Errorf("no label like %s", label)
		}
	}
}
