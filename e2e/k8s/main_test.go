//go:build linux

// Package k8s_test installs the chart on a real Kubernetes and breaks things. `make
// e2e-k8s` builds that Kubernetes and runs the tests inside of it; see rig.sh.
package k8s_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// waitTimeout limits every wait. It only ends tests that would hang.
const waitTimeout = 2 * time.Minute

const (
	chart   = "../../helm/tandem"
	testbed = "localhost/tandem-e2e:v1" // The image with the programs of these tests, and the product's.
)

// try runs a command and returns what it prints.
func try(name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.WaitDelay = 10 * time.Second // The children of a killed shell keep its output open.
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, out.String(), errs.String())
	}
	return out.String(), nil
}

// run is like try, but fails the test on an error.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := try(name, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// timeUntil retries check until it returns nil, and returns how long that took. Kubernetes needs a longer timeout
// than testkit.Retry has.
func timeUntil(t *testing.T, what string, check func() error) time.Duration {
	t.Helper()
	begin := time.Now()
	for {
		err := check()
		if err == nil {
			return time.Since(begin)
		}
		if time.Since(begin) > waitTimeout {
			t.Fatalf("%s, not within %v: %v", what, waitTimeout, err)
		}
		time.Sleep(20 * time.Millisecond) // Real processes need real time.
	}
}

// A release is the chart, installed in a namespace of its own.
type release struct {
	namespace string
}

// install installs the chart and waits until it is up. When the test ends, it is
// uninstalled, which must leave nothing.
func install(t *testing.T, values ...string) *release {
	t.Helper()
	r := prepare(t)
	begin := time.Now()
	r.helm(t, "install", values...)
	figure(t, "install", time.Since(begin))
	return r
}

func needRig(t *testing.T) {
	t.Helper()
	if os.Getenv("KUBECONFIG") == "" || os.Getenv("RIG") == "" {
		t.Skip("there is no Kubernetes here: run `make e2e-k8s` as root")
	}
}

// prepare makes the namespace of a release that the caller installs.
func prepare(t *testing.T) *release {
	t.Helper()
	needRig(t)
	r := &release{namespace: strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(t.Name(), "Test"), "_", "-"))}
	run(t, "kubectl", "create", "namespace", r.namespace)
	t.Cleanup(func() { r.remove(t) })
	return r
}

// helm installs or upgrades the release and waits for its pods.
func (r *release) helm(t *testing.T, verb string, values ...string) {
	t.Helper()
	args := []string{verb, "tandem", chart, "--namespace=" + r.namespace, "--wait", "--timeout=" + waitTimeout.String()}
	for _, v := range values {
		args = append(args, "--set="+v)
	}
	run(t, "helm", args...)
}

// describe reports the objects in the namespace.
func (r *release) describe() string {
	var all strings.Builder
	for _, args := range [][]string{
		{"get", "all", "--output=wide"},
		{"get", "events", "--sort-by=.lastTimestamp"},
		{"logs", "--selector=app.kubernetes.io/instance=tandem", "--tail=12", "--prefix", "--all-containers"},
	} {
		out, err := try("kubectl", append([]string{"--namespace=" + r.namespace}, args...)...)
		if err != nil {
			out = err.Error()
		}
		fmt.Fprintf(&all, "%s\n", out)
	}
	return all.String()
}

// remove uninstalls the release and checks that nothing is left of it.
func (r *release) remove(t *testing.T) {
	t.Helper()
	if t.Failed() {
		t.Log(r.describe())
	}
	if _, err := try("helm", "uninstall", "tandem", "--namespace="+r.namespace, "--wait", "--timeout="+waitTimeout.String()); err != nil {
		t.Error(err)
	}
	timeUntil(t, "uninstall leaves nothing", func() error {
		kinds := strings.Join(strings.Fields(run(t, "kubectl", "api-resources", "--namespaced", "--verbs=list", "--output=name")), ",")
		left := run(t, "kubectl", "--namespace="+r.namespace, "get", kinds, "--selector=app.kubernetes.io/instance=tandem", "--output=name", "--ignore-not-found")
		if left != "" {
			return fmt.Errorf("still there:\n%s", left)
		}
		return nil
	})
	run(t, "kubectl", "delete", "namespace", r.namespace, "--wait=false")
}

// kubectl runs kubectl in the release's namespace.
func (r *release) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "kubectl", append([]string{"--namespace=" + r.namespace}, args...)...)
}

// A pod holds the fields of a Kubernetes pod that the tests use.
type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
	}
	Spec struct {
		NodeName   string
		Containers []struct{ Image string }
	}
	Status struct {
		ContainerStatuses []struct{ ContainerID string }
	}
}

// pods returns the pods of one component of the release, registrar or node, without
// those that are ending.
func (r *release) pods(t *testing.T, component string) []pod {
	t.Helper()
	out := r.kubectl(t, "get", "pods", "--selector=app.kubernetes.io/component="+component, "--output=json")
	all := decode[struct{ Items []pod }](t, out).Items
	return slices.DeleteFunc(all, func(p pod) bool { return p.Metadata.DeletionTimestamp != "" })
}

// decode returns what a command printed as JSON.
func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return v
}

func encode(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// figure reports a figure, with the machine's load beside it.
func figure(t *testing.T, what string, value any) {
	t.Helper()
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		t.Fatal(err)
	}
	if d, ok := value.(time.Duration); ok {
		value = d.Round(time.Millisecond)
	}
	t.Logf("FIGURE %s: %v (load %s)", what, value, strings.Fields(string(load))[0])
}
