package helm_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// Modules that carry the schemas of what the chart renders: the API of
// Kubernetes, and resources that others define.
const (
	kubernetes = "k8s.io/kubernetes@v1.36.3"
	gatewayAPI = "sigs.k8s.io/gateway-api@v1.4.1"
	prometheus = "github.com/prometheus-operator/prometheus-operator@v0.93.0"
	certs      = "github.com/cert-manager/cert-manager@v1.21.3"
)

func TestChart_rendersWhatKubernetesKnows(t *testing.T) {
	t.Parallel()
	kubeconform := tool(t, "kubeconform")
	dir := t.TempDir()
	writeKubernetes(t, dir)
	writeResource(t, dir, filepath.Join(module(t, gatewayAPI), "config/crd/standard/gateway.networking.k8s.io_httproutes.yaml"))
	writeResource(t, dir, filepath.Join(module(t, gatewayAPI), "config/crd/standard/gateway.networking.k8s.io_backendtlspolicies.yaml"))
	writeResource(t, dir, filepath.Join(module(t, prometheus), "example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml"))
	writeResource(t, dir, filepath.Join(module(t, prometheus), "example/prometheus-operator-crd/monitoring.coreos.com_prometheusrules.yaml"))
	writeResource(t, dir, filepath.Join(module(t, certs), "deploy/crds/cert-manager.io_certificates.yaml"))
	check := func(t *testing.T, objects string) (string, error) {
		cmd := exec.CommandContext(t.Context(), kubeconform, "-strict", "-summary", "-schema-location", dir+"/{{.ResourceKind}}{{.KindSuffix}}.json", "-")
		cmd.Stdin = strings.NewReader(objects)
		stdout, stderr, err := run(t, cmd)
		return stdout + stderr, err
	}
	if out, err := check(t, "{apiVersion: v1, kind: Service, metadata: {name: x}, spec: {port: []}}"); err == nil || !strings.Contains(out, "additional properties 'port' not allowed") {
		t.Fatalf("a field that is none was not refused: %v\n%s", err, out)
	}
	for _, heading := range []string{"Alerts", "Patching objects", "Behind the Gateway API"} {
		if out, err := check(t, renderValues(t, example(t, heading))); err != nil {
			t.Errorf("%s: %v\n%s", heading, err, out)
		}
	}
	eachCase(t, func(t *testing.T, name string) {
		if out, err := check(t, render(t, name)); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

// module returns the directory of a Go module, which is downloaded if need be.
func module(t *testing.T, version string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", version)
	cmd.Dir = t.TempDir() // It is none of our own.
	stdout, stderr, err := run(t, cmd)
	var m struct{ Dir string }
	if err == nil {
		err = json.Unmarshal([]byte(stdout), &m)
	}
	if err != nil {
		t.Skipf("no schemas without %s: %v\n%s%s", version, err, stdout, stderr)
	}
	return m.Dir
}

type object = map[string]any

// writeKubernetes writes the schema of every kind that Kubernetes has to dir.
func writeKubernetes(t *testing.T, dir string) {
	t.Helper()
	text := read(t, filepath.Join(module(t, kubernetes), "api/openapi-spec/swagger.json"))
	var api struct{ Definitions map[string]object }
	if err := json.Unmarshal([]byte(text), &api); err != nil {
		t.Fatal(err)
	}
	for name, schema := range api.Definitions {
		strict(schema)
		if strings.HasSuffix(name, ".IntOrString") || strings.HasSuffix(name, ".Quantity") {
			schema["type"] = []string{"string", "number"}
		}
	}
	for name, schema := range api.Definitions {
		kinds, _ := schema["x-kubernetes-group-version-kind"].([]any)
		if len(kinds) != 1 {
			continue // Lists of options, which belong to every group.
		}
		used := make(map[string]object)
		collect(api.Definitions, name, used)
		kind := kinds[0].(object)
		write(t, dir, kind["group"].(string), kind["version"].(string), kind["kind"].(string),
			object{"$ref": "#/definitions/" + name, "definitions": used})
	}
}

// collect adds the definition of that name, and all that it refers to, to used.
func collect(all map[string]object, name string, used map[string]object) {
	if used[name] != nil {
		return
	}
	used[name] = all[name]
	eachObject(all[name], func(o object) {
		if ref, ok := o["$ref"].(string); ok {
			collect(all, strings.TrimPrefix(ref, "#/definitions/"), used)
		}
	})
}

// writeResource writes the schemas in the file of a CustomResourceDefinition.
func writeResource(t *testing.T, dir, file string) {
	t.Helper()
	text := read(t, file)
	var definition struct {
		Spec struct {
			Group    string
			Names    struct{ Kind string }
			Versions []struct {
				Name   string
				Schema struct {
					OpenAPIV3Schema object `yaml:"openAPIV3Schema"`
				}
			}
		}
	}
	if err := yaml.Unmarshal([]byte(text), &definition); err != nil {
		t.Fatal(err)
	}
	for _, v := range definition.Spec.Versions {
		schema := v.Schema.OpenAPIV3Schema
		eachObject(schema, strict)
		schema["properties"].(object)["metadata"] = object{"type": "object"}
		write(t, dir, definition.Spec.Group, v.Name, definition.Spec.Names.Kind, schema)
	}
}

// strict makes schema refuse what it does not name. Formats are left to the API.
func strict(schema object) {
	delete(schema, "format")
	if schema["properties"] != nil && schema["additionalProperties"] == nil && schema["x-kubernetes-preserve-unknown-fields"] == nil {
		schema["additionalProperties"] = false
	}
}

// eachObject calls do for every object within v, and for itself.
func eachObject(v any, do func(object)) {
	switch v := v.(type) {
	case object:
		do(v)
		for _, key := range slices.Sorted(maps.Keys(v)) {
			eachObject(v[key], do)
		}
	case []any:
		for _, one := range v {
			eachObject(one, do)
		}
	}
}

// write writes a schema to where kubeconform looks for it.
func write(t *testing.T, dir, group, version, kind string, schema object) {
	t.Helper()
	text, err := json.Marshal(schema)
	if err != nil {
		t.Fatal(err)
	}
	name := kind + "-" + version
	if group, _, _ = strings.Cut(group, "."); group != "" {
		name = fmt.Sprintf("%s-%s-%s", kind, group, version)
	}
	if err = os.WriteFile(filepath.Join(dir, strings.ToLower(name)+".json"), text, 0o600); err != nil {
		t.Fatal(err)
	}
}
