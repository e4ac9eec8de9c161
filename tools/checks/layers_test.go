package checks

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/tandem-actors/tandem"

// layers names every package of the module from the bottom up. A package may
// import only packages of the layers below its own.
var layers = [][]string{
	{"internal/jsonscan"},
	{
		"identity",
		"internal/address",
		"internal/bytesize",
		"internal/archive",
		"internal/duration",
		"internal/escape",
		"internal/memlimit",
		"internal/process/shim",
		"internal/namespace",
		"internal/sleep",
		"internal/value",
		"tools/checks",
		"transport/internal/errtypes",
		"transport/internal/pubsub",
		"worker",
	},
	{"internal/keys", "internal/node/keytable", "internal/node/runs/runlog", "internal/node/runs/runqueue", "internal/spread", "journal/internal/blocks", "journal/internal/hedge", "journal/internal/hints", "journal/internal/outbox"},
	{
		"cluster/internal/stacks",
		"cluster/internal/supervision",
		"fault",
		"internal/node/pool/output",
		"internal/node/pool/scheduler",
		"internal/process",
		"internal/node/httpworker",
		"internal/node/mcpworker",
		"internal/statedir",
		"internal/testkit",
		"internal/testkit/apidoc",
		"internal/testkit/browser",
		"internal/testkit/external",
		"internal/testkit/hostile",
		"internal/web",
		"telemetry",
	},
	{"discovery/internal/errtypes", "discovery/internal/fake"},
	{"discovery/internal/wire"},
	{"discovery/internal/membership"},
	{"discovery/internal/server"},
	{"transport/internal/link", "transport/internal/membus", "transport/internal/natsbus"},
	{
		"context",
		"discovery",
		"internal/testkit/sim",
		"journal",
		"transport",
		"transport/broker",
	},
	{
		"cluster/internal/shutdown",
		"internal/lease",
		"cluster/internal/observe",
		"cluster/internal/chunks",
		"internal/registrar/clocks",
		"internal/registrar/dashboard",
		"internal/registrar/history/store",
		"transport/internal/bustest",
	},
	{"cluster/internal/mailbox"},
	{"cluster/internal/driver", "cluster/internal/fabric", "cluster/internal/nurseries", "internal/registrar/history"},
	{"cluster/internal/engine"},
	{"cluster/internal/entity", "cluster/internal/locate", "cluster/internal/sharing"},
	{"cluster"},
	{"internal/node/parent", "internal/node/pool/stats"},
	{"internal/node/drain"},
	{
		"builtin/echo",
		"builtin/search",
		"clustertest",
		"internal/cli",
		"internal/node/budget",
		"internal/node/frame",
		"internal/node/pool",
		"internal/otelsetup",
		"internal/registrar/httpapi",
		"internal/registrar/natsapi",
		"internal/testkit/otlpsink",
		"tools/conformance",
		"tools/cross",
		"tools/soak",
	},
	{"internal/node/invoke", "internal/node/mcptool", "internal/node/poolset", "internal/node/workercheck"},
	{"internal/node/runs"},
	{"internal/node/runapi", "internal/node/upload"},
	{"internal/node/mcpserver"},
	{
		"internal/cli/asking",
		"internal/node/gateway",
		"internal/node/settings",
		"internal/registrar/daemon",
	},
	{"internal/node/gateway/client", "internal/node/transfer"},
	{"internal/node/remote"},
	{"internal/node/batch"},
	{
		"cmd/node",
		"cmd/registrar",
		"cmd/shim",
		"examples/crash",
		"examples/hello",
		"examples/jobs",
		"examples/search",
		"tools/bench",
	},
	{
		"e2e",
		"e2e/k8s/load",
		"e2e/k8s/tree",
		"e2e/peer",
	},
}

// owners names the only packages that may import each outside dependency, by the prefix of its path. A dependency
// without an owner may not be imported. So a program that embeds a node gets no OpenTelemetry SDK, no HTTP framework
// and no command-line package.
var owners = map[string][]string{
	"github.com/nats-io/nats.go":        {"transport/internal/natsbus"},
	"github.com/nats-io/nats-server":    {"transport/broker", "internal/testkit/external"},
	"github.com/hashicorp/memberlist":   {"discovery/internal/fake", "discovery/internal/membership", "internal/testkit/sim"},
	"go.opentelemetry.io/otel/sdk":      {"internal/otelsetup"},
	"go.opentelemetry.io/contrib":       {"internal/otelsetup"},
	"go.opentelemetry.io/proto":         {"internal/testkit/otlpsink"},
	"github.com/danielgtaylor/huma":     {"internal/web", "internal/node/gateway", "internal/registrar/httpapi"},
	"github.com/modelcontextprotocol":   {"internal/node/mcpserver", "internal/node/mcptool"},
	"github.com/google/jsonschema-go":   {"internal/testkit/apidoc", "internal/node/mcptool"},
	"go.etcd.io/bbolt":                  {"internal/registrar/history/store"},
	"github.com/prometheus":             {"internal/registrar/httpapi", "internal/otelsetup"},
	"github.com/spf13/cobra":            {"internal/cli/asking", "internal/cli", "cmd/node", "cmd/registrar", "examples/search"},
	"net/http":                          {"internal/cli/asking", "internal/web", "internal/node/budget", "internal/node/gateway", "internal/node/gateway/client", "internal/node/httpworker", "internal/node/mcpserver", "internal/node/runapi", "internal/node/upload", "internal/registrar/httpapi", "internal/otelsetup", "internal/testkit/apidoc", "internal/testkit/otlpsink", "internal/registrar/daemon", "internal/registrar/dashboard", "cmd/registrar"},
	"github.com/vbauerster/mpb":         {"examples/search"},
	"github.com/chromedp":               {"internal/testkit/browser"},
	"go.opentelemetry.io/otel/propagat": {"internal/node/mcpserver", "internal/node/remote", "internal/node/gateway", "internal/otelsetup"},
	"go.opentelemetry.io/otel/exporter": {"internal/otelsetup"},
	"go.opentelemetry.io/otel":          {"internal/node/remote", "telemetry", "cluster", "cluster/internal/driver", "cluster/internal/observe", "internal/cli", "internal/node/gateway", "internal/node/mcpserver", "internal/otelsetup", "internal/node/pool", "internal/node/pool/stats", "internal/node/runs", "examples/search"},
	"google.golang.org/protobuf":        {"internal/testkit/otlpsink"},
	"github.com/fxamacker/cbor":         {"cluster/internal/driver", "discovery/internal/wire", "fault", "internal/lease", "internal/value", "journal", "internal/registrar/history/store"},
	"github.com/google/uuid":            {"identity", "discovery/internal/membership", "discovery/internal/server", "discovery/internal/wire", "transport/internal/link", "internal/keys", "internal/otelsetup"},
	"github.com/spf13/pflag":            {"internal/cli", "internal/node/settings"},
	"go.yaml.in/yaml":                   {"internal/cli", "internal/node/settings"},
	"github.com/mattn/go-runewidth":     {"cmd/node"},
	"golang.org/x/sync":                 {"discovery", "discovery/internal/membership", "journal", "internal/node/batch", "internal/node/runs", "internal/registrar/history", "tools/soak"},
	"golang.org/x/sys":                  {"transport/internal/natsbus", "internal/archive", "internal/process", "internal/web"},
	"golang.org/x/tools":                {"tools/cross"},
	"golang.org/x/term":                 {"internal/node/batch", "internal/cli", "cmd/node", "cmd/registrar", "examples/search"},
}

// pure lists the state machines, and impure what they may not import: they have
// no clock, no lock and no wire.
var pure = []string{"context", "cluster/internal/supervision", "internal/node/pool/scheduler", "internal/node/runs/runqueue", "internal/spread"}

var impure = []string{"context", "log/slog", "math/rand/v2", "net", "os", "sync", "sync/atomic"}

func TestLayers_importsGoDown(t *testing.T) {
	layer := func(pkg string) int {
		return slices.IndexFunc(layers, func(f []string) bool { return slices.Contains(f, pkg) })
	}
	eachFile(t, func(path, pkg string) {
		if layer(pkg) < 0 {
			t.Errorf("%s: the package is in no layer", path)
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range f.Imports {
			imp, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if dep, ok := strings.CutPrefix(imp, module+"/"); ok && layer(dep) >= layer(pkg) {
				t.Errorf("%s imports %s, which is not in a lower layer", path, dep)
			}
			first, _, _ := strings.Cut(imp, "/")
			owned := !strings.Contains(first, ".") || strings.HasPrefix(imp, module) // Go's own, or ours.
			for prefix, allowed := range owners {
				if !strings.HasPrefix(imp, prefix) {
					continue
				}
				owned = true
				if !slices.Contains(allowed, pkg) {
					t.Errorf("%s imports %s; only %v may", path, imp, allowed)
				}
			}
			if !owned {
				t.Errorf("%s imports %s, which has no owner", path, imp)
			}
			if slices.Contains(pure, pkg) && slices.Contains(impure, imp) {
				t.Errorf("%s imports %s, but must stay pure", path, imp)
			}
		}
	})
}

// eachFile calls f for every Go file of the module outside of its root that is
// not a test, with the file's package. Modules within are tools of ours.
func eachFile(t *testing.T, f func(path, pkg string)) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		pkg := filepath.ToSlash(filepath.Dir(path))
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "node_modules"):
			return filepath.SkipDir
		case d.IsDir() && path != "." && exists(filepath.Join(path, "go.mod")):
			return filepath.SkipDir
		case d.IsDir() || pkg == "." || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		files++
		f(path, pkg)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if files == 0 {
		t.Error("no files found: the test looks in the wrong place")
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
