//go:build linux

package k8s_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// controlHost is the address of the rig's control plane, at which pods reach this process.
const controlHost = "10.99.0.1"

// examples/scans/kubernetes.yaml runs the example without the chart. Each upload that it has accepted is read in the end.
func TestGoProgram_runsAsEqualCopies(t *testing.T) {
	needRig(t)
	database := pgtest.Start(t, controlHost)
	r := &release{namespace: "equal-copies"}
	run(t, "kubectl", "create", "namespace", r.namespace)
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := try("kubectl", "--namespace="+r.namespace, "logs", "--selector=app=scans", "--tail=40", "--prefix")
			t.Log(r.describe(), logs)
		}
		run(t, "kubectl", "delete", "namespace", r.namespace)
	})
	r.kubectl(t, "create", "secret", "generic", "scans", "--from-literal=TANDEM_SECRET="+rand.Text()+rand.Text(), "--from-literal=TANDEM_DATABASE="+database.URL(t))
	r.kubectl(t, "apply", "--filename=../../examples/scans/kubernetes.yaml")
	r.kubectl(t, "patch", "service", "scans", `--patch={"spec": {"type": "NodePort"}}`)
	site := scansSite("http://" + frontHost + ":" + r.kubectl(t, "get", "service", "scans", "--output=jsonpath={..nodePort}"))
	figure(t, "first start", r.awaitCopies(t, 3))
	timeUntil(t, "the service answers", func() error { return site.ask(http.MethodPost, "/preview", "", new(int)) })
	scale := func(n int) {
		r.kubectl(t, "scale", "deployment", "scans", "--replicas="+strconv.Itoa(n))
		figure(t, fmt.Sprint("scaling to ", n), r.awaitCopies(t, n))
	}

	// While a copy serves, no request fails, and no page is read twice.
	stop := site.load(t)
	r.kubectl(t, "set", "image", "deployment/scans", "scans=registry.example.com/scans:2")
	r.kubectl(t, "rollout", "status", "deployment/scans", "--timeout="+waitTimeout.String())
	r.awaitCopies(t, 3)
	scale(1)
	scale(5)
	for _, id := range stop() {
		site.checkUpload(t, id)
	}

	stop = site.loadThroughOutages(t)
	<-time.After(3 * time.Second)
	scale(0)
	scale(2)
	<-time.After(3 * time.Second)
	// Even without a grace period, the kubelet sends SIGTERM. Frozen processes cannot act on that.
	for _, p := range decode[struct{ Items []pod }](t, r.kubectl(t, "get", "pods", "--selector=app=scans", "--output=json")).Items {
		r.process(t, p, "scans").freeze(t)
	}
	r.kubectl(t, "delete", "pods", "--selector=app=scans", "--force", "--grace-period=0")
	figure(t, "replacing all pods", r.awaitCopies(t, 2))
	<-time.After(3 * time.Second)
	begin := time.Now()
	for _, id := range stop() {
		site.awaitUpload(t, id)
	}
	figure(t, "reading the rest", time.Since(begin))
}

// awaitCopies waits until there are n pods, all ready and none restarted.
func (r *release) awaitCopies(t *testing.T, n int) time.Duration {
	t.Helper()
	return timeUntil(t, fmt.Sprint(n, " copies are ready"), func() error {
		const each = `{range .items[*]}{..ready}/{..restartCount}{.metadata.deletionTimestamp} {end}`
		pods := strings.Fields(r.kubectl(t, "get", "pods", "--selector=app=scans", "--output=jsonpath="+each))
		if !slices.Equal(pods, slices.Repeat([]string{"true/0"}, n)) {
			<-time.After(time.Second) // kubectl would take the processors from the load.
			return fmt.Errorf("their readiness and restarts are %v", pods)
		}
		return nil
	})
}

// loadThroughOutages uploads two pages each second. stop returns the ids of the uploads that were accepted.
func (s scansSite) loadThroughOutages(t *testing.T) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var uploading sync.WaitGroup
	t.Cleanup(uploading.Wait)
	var uploads []string
	uploading.Go(func() {
		for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
			var id string
			if s.ask(http.MethodPost, "/scans", strings.Repeat(strings.Repeat("word ", 20)+"\n", 2), &id) == nil {
				uploads = append(uploads, id)
			}
		}
	})
	return func() []string {
		cancel()
		uploading.Wait()
		figure(t, "uploads around outages", len(uploads))
		if len(uploads) == 0 {
			t.Error("no upload was accepted")
		}
		return uploads
	}
}

// awaitUpload waits until an upload and both its pages have succeeded, at any attempt.
func (s scansSite) awaitUpload(t *testing.T, id string) {
	t.Helper()
	type scanRun struct{ State, Reason string }
	timeUntil(t, "the upload "+id+" is read", func() error {
		var runs []scanRun
		err := s.ask(http.MethodGet, "/scans/"+id, "", &runs)
		if len(runs) != 3 || slices.ContainsFunc(runs, func(r scanRun) bool { return r.State != "ok" }) {
			<-time.After(200 * time.Millisecond)
			return fmt.Errorf("its runs are %+v (%w)", runs, err)
		}
		return nil
	})
}
