package helm_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// namespace returns the JSON of a list with one peer: the pods of that namespace.
func namespace(name string) string {
	return fmt.Sprintf(`[{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":%q}}}]`, name)
}

// field is like at, but returns a value of a known type, or its zero value.
func field[T any](value any, path ...any) T {
	found, _ := at(value, path...).(T)
	return found
}

func hasAll(labels, wanted object) bool {
	for key, value := range wanted {
		if labels[key] != value {
			return false
		}
	}
	return true
}

func selects(selector, labels object) bool {
	for _, e := range field[[]any](selector, "matchExpressions") {
		if slices.Contains(field[[]any](e, "values"), labels[field[string](e, "key")]) != (field[string](e, "operator") == "In") {
			return false
		}
	}
	return hasAll(labels, field[object](selector, "matchLabels"))
}

// A podPort is a TCP port of the pods of a workload.
type podPort struct {
	workload string
	number   int
}

// eachPort calls visit with each TCP port of each workload, its name, and the labels of its pods.
func eachPort(all map[string]object, visit func(port podPort, name string, labels object)) {
	for workload, o := range all {
		for _, container := range field[[]any](o, "spec", "template", "spec", "containers") {
			for _, p := range field[[]any](container, "ports") {
				if field[string](p, "protocol") != "UDP" {
					visit(podPort{workload, field[int](p, "containerPort")}, field[string](p, "name"), field[object](o, "spec", "template", "metadata", "labels"))
				}
			}
		}
	}
}

// admits reports whether a rule lets the pods of another namespace reach a port.
func admits(rule any, from string, port int) bool {
	ports, peers := field[[]any](rule, "ports"), field[[]any](rule, "from")
	hasPort := slices.ContainsFunc(ports, func(p any) bool { return field[int](p, "port") == port })
	hasPeer := slices.ContainsFunc(peers, func(p any) bool {
		return field[string](p, "namespaceSelector", "matchLabels", "kubernetes.io/metadata.name") == from
	})
	return (hasPort || len(ports) == 0) && (hasPeer || len(peers) == 0)
}

// reachable returns the ports that the network policies leave open to the pods of another namespace.
func reachable(all map[string]object, from string) map[podPort]bool {
	open := make(map[podPort]bool)
	eachPort(all, func(port podPort, _ string, labels object) {
		var rules []any
		for _, o := range all {
			if o["kind"] == "NetworkPolicy" && selects(field[object](o, "spec", "podSelector"), labels) {
				rules = append(rules, field[[]any](o, "spec", "ingress")...)
			}
		}
		if len(rules) == 0 || slices.ContainsFunc(rules, func(rule any) bool { return admits(rule, from, port.number) }) {
			open[port] = true
		}
	})
	return open
}

// scraped returns the ports to which the ServiceMonitor leads, by way of the services.
func scraped(all map[string]object) map[podPort]bool {
	monitor, targets := all["ServiceMonitor/tandem"], make(map[podPort]bool)
	for _, o := range all {
		if o["kind"] != "Service" || !selects(field[object](monitor, "spec", "selector"), field[object](o, "metadata", "labels")) {
			continue
		}
		for _, p := range field[[]any](o, "spec", "ports") {
			isEndpoint := slices.ContainsFunc(field[[]any](monitor, "spec", "endpoints"), func(e any) bool { return field[string](e, "port") == field[string](p, "name") })
			eachPort(all, func(port podPort, name string, labels object) {
				if isEndpoint && name == field[string](p, "targetPort") && hasAll(labels, field[object](o, "spec", "selector")) {
					targets[port] = true
				}
			})
		}
	}
	return targets
}

// Each row publishes its ports, for all or only for the namespace "edge".
func TestMonitoring_admitsPrometheusAndChangesNothingElse(t *testing.T) {
	t.Parallel()
	registrar := podPort{"StatefulSet/tandem-registrar", 8400}
	gateway := podPort{"Deployment/tandem-node", 8080}
	app := podPort{"Deployment/tandem-node-app", 8080}
	ways := map[string]string{
		"none":         `{}`,
		"Ingress":      `{"ingress":{"enabled":true,"hosts":["HOST"]}}`,
		"HTTPRoute":    `{"httpRoute":{"enabled":true,"hostnames":["HOST"],"parentRefs":[{"name":"public"}]}}`,
		"LoadBalancer": `{"service":{"type":"LoadBalancer"}}`,
		"NodePort":     `{"service":{"type":"NodePort"}}`,
	}
	const everyWay = "none Ingress HTTPRoute LoadBalancer NodePort"
	for _, c := range []struct {
		values    string
		published map[string]podPort
		ways      string
		isForEdge bool
	}{
		{"server.enabled=true,node.autoscaling.enabled=true", map[string]podPort{"registrar": registrar, "nodes.app.go": app}, everyWay, false},
		{"server.enabled=false", map[string]podPort{"registrar": registrar, "gateway": gateway, "nodes.app.go": app}, everyWay, false},
		{"insecure=true", map[string]podPort{"nodes.app.go": app}, "Ingress", false},
		{"networkPolicy.httpFrom=" + namespace("edge"), map[string]podPort{"registrar": registrar, "gateway": gateway, "nodes.app.go": app}, "LoadBalancer", true},
	} {
		for way := range strings.FieldsSeq(c.ways) {
			t.Run(c.values+"/"+way, func(t *testing.T) {
				t.Parallel()
				var values []string
				for path := range c.published {
					values = append(values, path+"="+strings.ReplaceAll(ways[way], "HOST", path))
				}
				values = append(values, c.values, `nodes.app.go.enabled=true,nodes.app.go.port=8080,nodes.app.image.repository="app:1"`)
				before := objects(t, values...)
				after := objects(t, append(values, "serviceMonitor.enabled=true", "networkPolicy.metricsFrom="+namespace("monitoring"))...)
				for _, port := range c.published {
					isPublic := way != "none" && !c.isForEdge
					if reachable(after, "stranger")[port] != isPublic || reachable(after, "edge")[port] != (isPublic || c.isForEdge) {
						t.Errorf("%v: strangers reach %v, and the edge %v", port, reachable(after, "stranger"), reachable(after, "edge"))
					}
				}
				targets := scraped(after)
				if len(targets) < 3 {
					t.Errorf("Prometheus scrapes only %v", targets)
				}
				for _, from := range []string{"stranger", "edge", "monitoring"} {
					want := reachable(before, from)
					if from == "monitoring" {
						maps.Copy(want, targets)
					}
					if diff := cmp.Diff(want, reachable(after, from)); diff != "" {
						t.Errorf("what %s reaches (-want +got):\n%s", from, diff)
					}
				}
			})
		}
	}
}

// Someone may have set httpFrom to keep others out, so the chart only says what it does.
func TestHTTPFrom_restrictsPublicPortsAndSaysSo(t *testing.T) {
	t.Parallel()
	stdout, stderr, err := helm(t, "install", "tandem", "tandem", "--dry-run=client", "--set-json="+goGroup, "--set-json=networkPolicy.httpFrom="+namespace("edge"),
		"--set=server.enabled=true,serviceMonitor.enabled=true,registrar.service.type=LoadBalancer,nodes.app.go.ingress.enabled=true")
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	_, stdout, _ = strings.Cut(stdout, "MANIFEST:\n")
	manifest, notes, _ := strings.Cut(stdout, "NOTES:")
	if open := reachable(byName(t, manifest), "stranger"); len(open) > 0 {
		t.Errorf("strangers reach %v", open)
	}
	for _, want := range []string{"public ports of: registrar, nodes.app.go.", "cannot collect all metrics. Name it in networkPolicy.metricsFrom."} {
		if !strings.Contains(notes, want) {
			t.Errorf("notes lack %q:\n%s", want, notes)
		}
	}
}

func TestMonitoring_isRefusedWithAdviceThatClosesNothing(t *testing.T) {
	t.Parallel()
	for _, value := range []string{goGroup, "insecure=true"} {
		_, stderr, _ := helm(t, "template", "tandem", "tandem", "--set=serviceMonitor.enabled=true", "--set-json="+value)
		if got := regexp.MustCompile(`networkPolicy\.\w+`).FindAllString(stderr, -1); !slices.Equal(got, []string{"networkPolicy.metricsFrom"}) {
			t.Errorf("%s: the refusal advises %v: %s", value, got, stderr)
		}
	}
}
