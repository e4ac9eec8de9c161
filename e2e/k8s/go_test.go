//go:build linux

package k8s_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// The values of the chart's README run examples/scans. An update replaces all its pods while they take calls and uploads.
func TestGoProgram_isUpdatedUnderLoad(t *testing.T) {
	r := prepare(t)
	r.provideVolumes(t, 1)
	t.Cleanup(func() { r.kubectl(t, "delete", "secret", "tandem-keys", "--ignore-not-found") }) // Helm leaves it.
	r.updateScans(t, "server.enabled=true")
}

func TestGoProgram_needsNoServers(t *testing.T) {
	prepare(t).updateScans(t, "server.enabled=false")
}

// scansPods selects the pods of the program.
const scansPods = "--selector=tandem-group=scans"

func (r *release) updateScans(t *testing.T, value string) {
	t.Helper()
	deploy := []string{
		"upgrade", "--install", "tandem", chart, "--namespace=" + r.namespace, "--wait", "--timeout=" + waitTimeout.String(),
		"--values=" + file(t, block(t, "A Go program", "yaml")), "--set=nodes.default=null,nodes.scans.go.service.type=NodePort," + value,
	}
	run(t, "helm", deploy...)
	site := scansSite("http://" + frontHost + ":" + r.kubectl(t, "get", "service", "tandem-node-scans", "--output=jsonpath={..nodePort}"))
	timeUntil(t, "the service answers", func() error { return site.ask(http.MethodPost, "/preview", "", new(int)) })
	r.checkRestarts(t)

	stop, begin := site.load(t), time.Now()
	run(t, "helm", append(deploy, "--set-string=nodes.scans.image.tag=2")...)
	timeUntil(t, "the old pods are gone", func() error {
		if images := r.kubectl(t, "get", "pods", scansPods, "--output=jsonpath={..containers[*].image}"); strings.Contains(images, ":1") {
			<-time.After(time.Second) // kubectl would take the processors from the load.
			return fmt.Errorf("the pods have %s", images)
		}
		return nil
	})
	figure(t, "update", time.Since(begin))
	for _, id := range stop() {
		site.checkUpload(t, id)
	}
	r.checkRestarts(t)
	run(t, "helm", "test", "tandem", "--namespace="+r.namespace)
}

func (r *release) checkRestarts(t *testing.T) {
	t.Helper()
	if restarts := r.kubectl(t, "get", "pods", scansPods, "--output=jsonpath={..restartCount}"); restarts != "0 0 0" {
		t.Errorf("the restarts of the pods are %q, want three pods without any", restarts)
	}
}

// A scansSite is the URL of examples/scans.
type scansSite string

// ask sends a request once, on a new connection, so that each one depends on the endpoints of the service.
func (s scansSite) ask(method, path, body string, result any) error {
	req, err := http.NewRequest(method, string(s)+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(resp.Body) // The status is the error.
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	return json.NewDecoder(resp.Body).Decode(result)
}

// load makes 50 calls a second, and uploads two pages each second. stop returns the ids of the uploads.
func (s scansSite) load(t *testing.T) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var requests sync.WaitGroup
	t.Cleanup(requests.Wait)
	var previews int
	requests.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			previews++
			requests.Go(func() {
				var words int
				if err := s.ask(http.MethodPost, "/preview", "one two three", &words); err != nil || words != 3 {
					t.Errorf("a call got %d words of 3: %v", words, err)
				}
			})
		}
	})
	var uploads []string
	requests.Go(func() {
		for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
			var id string
			if err := s.ask(http.MethodPost, "/scans", strings.Repeat(strings.Repeat("word ", 20)+"\n", 2), &id); err != nil {
				t.Error(err)
				continue
			}
			uploads = append(uploads, id)
		}
	})
	return func() []string {
		cancel()
		requests.Wait()
		figure(t, "calls", previews)
		figure(t, "uploads", len(uploads))
		return uploads
	}
}

// checkUpload waits until an upload and both its pages have succeeded, each at its first attempt.
func (s scansSite) checkUpload(t *testing.T, id string) {
	t.Helper()
	type scanRun struct {
		State, Reason string
		Attempt       int
	}
	timeUntil(t, "the upload "+id+" is read", func() error {
		var runs []scanRun
		if err := s.ask(http.MethodGet, "/scans/"+id, "", &runs); err != nil {
			t.Fatal(err)
		}
		if len(runs) != 3 || slices.ContainsFunc(runs, func(r scanRun) bool { return r.State != "ok" || r.Attempt > 1 }) {
			return fmt.Errorf("its runs are %+v", runs)
		}
		return nil
	})
}
