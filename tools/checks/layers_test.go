package checks

import (
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/tandem-actors/tandem"

// library is what programs import, with the folders below it.
var library = []string{
	"identity", "telemetry", "internal/stored", "internal/base", "internal/codec", "fault", "context", "internal/link", "internal/process", "transport",
	"internal/trust", "internal/user", "internal/protocol", "internal/runproto", "discovery", "internal/journal", "internal/stored/formats", "worker", "internal/actor", "cluster",
}

// uses has one rule for each folder: the other folders that its packages may import. Tests may import more.
var uses = map[string][]string{
	"identity":          nil,
	"telemetry":         nil,
	"internal/base":     {"identity", "internal/stored"},
	"internal/stored":   nil,
	"internal/codec":    {"internal/base", "internal/stored"},
	"fault":             {"identity", "internal/base", "internal/codec"},
	"context":           {"identity", "fault"},
	"internal/link":     {"identity", "internal/base", "fault"},
	"internal/process":  {"internal/base"},
	"transport":         libraryBelow("transport"),
	"internal/trust":    {"identity", "internal/base"},
	"internal/user":     libraryBelow("internal/user"),
	"internal/protocol": {"identity", "internal/base", "fault", "internal/link"},
	"internal/runproto": {"identity", "internal/base", "fault", "internal/link", "transport", "internal/stored"},
	"discovery":         {"identity", "internal/base", "fault", "internal/link", "internal/trust", "internal/protocol"},
	"internal/journal":  {"identity", "internal/base", "fault", "internal/link", "internal/process", "internal/protocol"},
	"worker":            {"internal/base", "internal/runproto", "telemetry"}, // Only otelworker needs the last.
	"internal/enroll":   libraryBelow("discovery"),
	"internal/actor":    append(libraryBelow("internal/actor"), "internal/enroll"),
	"cluster":           libraryAnd("internal/enroll"),

	// Each package of internal/stored is a folder of its own, below the code whose data it upgrades.
	"internal/stored/formats": {"internal/codec", "internal/journal"},
	"internal/stored/rounds":  {"identity"},
	"internal/stored/records": libraryAnd("internal/job"),

	"clustertest": libraryAnd("internal/simcluster", "internal/job", "internal/gateway", "internal/registrar"),
	"builtin":     library,
	"client":      libraryAnd("internal/job", "internal/gateway"),

	"internal/run":       {},
	"internal/serve":     library,
	"internal/job":       library,
	"internal/viewer":    libraryAnd("internal/serve", "internal/job"),
	"internal/lookup":    libraryAnd("internal/serve", "internal/job", "internal/viewer"),
	"internal/gateway":   libraryAnd("internal/serve", "internal/job", "internal/lookup", "internal/viewer"),
	"internal/registrar": libraryAnd("internal/serve", "internal/job", "internal/lookup", "internal/viewer", "internal/enroll", "internal/stored/records", "internal/stored/rounds"),
	"internal/node":      libraryAnd("internal/serve", "internal/job", "internal/lookup", "internal/gateway", "internal/registrar", "internal/enroll"), // Never internal/command: programs start nodes and servers, too.
	"internal/command":   libraryAnd("internal/serve", "internal/job", "internal/lookup", "internal/gateway", "internal/registrar", "internal/enroll", "builtin", "internal/node"),
	"service":            libraryAnd("internal/node"),
	"server":             libraryAnd("internal/node", "internal/enroll", "internal/registrar", "internal/job"),
	"cmd":                {"internal/process", "internal/command"},

	"examples":         slices.DeleteFunc(libraryAnd("builtin", "service", "server", "client"), isHiddenFromUsers),
	"e2e":              libraryAnd("builtin", "internal/command", "internal/node", "service", "server", "client"),
	"internal/testkit": nil,

	"internal/simcluster": library,

	"tools": nil,
}

func libraryAnd(folders ...string) []string { return slices.Concat(library, folders) }

// isHiddenFromUsers reports whether the programs of users, for which the examples stand, cannot import pkg.
func isHiddenFromUsers(pkg string) bool { return slices.Contains(strings.Split(pkg, "/"), "internal") }

func libraryBelow(folder string) []string {
	return slices.Clone(library[:slices.Index(library, folder)])
}

// folderOf returns the key in uses for a package.
func folderOf(pkg string) string {
	names := strings.Split(pkg, "/")
	if strings.HasPrefix(pkg, "internal/stored/") {
		return pkg
	}
	if names[0] == "internal" {
		return "internal/" + names[1]
	}
	return names[0]
}

// mayImport reports whether the package pkg may import dep, which is one of ours.
func mayImport(pkg, dep string) bool {
	if pkg == "transport/internal/bustest" && dep == "internal/testkit" { // Only tests import either.
		return true
	}
	if folderOf(pkg) == "examples" && isHiddenFromUsers(dep) {
		return false
	}
	return folderOf(dep) == folderOf(pkg) || slices.Contains(uses[folderOf(pkg)], folderOf(dep))
}

// owners names the only packages that may import each outside dependency, by the prefix of its path. A dependency
// without an owner may not be imported. So a program that embeds a node gets no OpenTelemetry SDK, no HTTP framework
// and no command-line package.
var owners = map[string][]string{
	"github.com/nats-io/nats.go":        {"transport"},
	"github.com/nats-io/nats-server":    {"transport/broker", "internal/testkit/external"},
	"github.com/hashicorp/memberlist":   {"discovery/internal/fake", "discovery", "internal/testkit/sim"},
	"go.opentelemetry.io/otel/sdk":      {"telemetry/sampling", "internal/node/otelsetup", "worker/otelworker", "examples/peers", "examples/search"},
	"go.opentelemetry.io/contrib":       {"internal/node/otelsetup"},
	"go.opentelemetry.io/proto":         {"internal/testkit/otlpsink"},
	"github.com/danielgtaylor/huma":     {"internal/serve/openapi", "internal/gateway", "internal/registrar/httpapi"},
	"github.com/modelcontextprotocol":   {"internal/gateway/mcpserver", "internal/gateway/mcptool"},
	"github.com/google/jsonschema-go":   {"internal/testkit/apidoc", "internal/gateway/mcptool"},
	"github.com/jackc/pgx":              {"internal/registrar/history/postgres", "internal/testkit/pgtest", "examples/counter"},
	"github.com/coder/websocket":        {"internal/link/tunnel"},
	"github.com/google/btree":           {"internal/registrar/dispatch"},
	"go.etcd.io/bbolt":                  {"internal/registrar/history/store"},
	"go.etcd.io/raft":                   {"internal/registrar/history/replica"},
	"github.com/prometheus":             {"internal/registrar/httpapi", "internal/node/otelsetup", "service"},
	"github.com/spf13/cobra":            {"internal/command/cli/asking", "internal/command/cli", "internal/command/node", "internal/command/registrar", "internal/command/tandem", "internal/command/machine", "internal/command/saved", "examples/search"},
	"net/http":                          {"internal/command/cli/asking", "internal/command/kubekeys", "e2e/gotasks", "e2e/week", "examples/scans", "examples/chat", "examples/twins", "internal/testkit/copies", "internal/serve/web", "internal/serve/openapi", "internal/gateway/mcphost", "internal/link/webcore", "internal/link/tunnel", "internal/lookup", "internal/gateway/budget", "internal/gateway", "internal/gateway/client", "internal/gateway/backend", "internal/job/pool/httpworker", "internal/gateway/mcpserver", "internal/gateway/api", "internal/gateway/upload", "internal/registrar/httpapi", "internal/node/otelsetup", "internal/testkit/apidoc", "internal/testkit/otlpsink", "internal/registrar/daemon", "internal/registrar/handover", "internal/registrar/dashboard", "internal/command/registrar", "internal/enroll", "internal/command/machine", "internal/node/runner", "internal/node/program", "service", "server", "internal/base/defaultmux", "internal/enroll/membership"},
	"github.com/vbauerster/mpb":         {"examples/search"},
	"github.com/chromedp":               {"internal/testkit/browser"},
	"go.opentelemetry.io/otel/propagat": {"internal/serve/web", "internal/gateway/backend", "internal/gateway/mcpserver", "internal/command/remote", "internal/gateway", "internal/node/otelsetup", "worker/otelworker"},
	"go.opentelemetry.io/otel/exporter": {"internal/node/otelsetup", "examples/peers", "examples/search"},
	"go.opentelemetry.io/otel":          {"server", "internal/actor/canceltrace", "internal/registrar/daemon", "internal/registrar/httpapi", "internal/registrar/dispatch", "internal/serve/web", "internal/command/remote", "internal/gateway/backend", "telemetry", "cluster", "internal/actor/driver", "internal/actor/observe", "internal/base/logging", "internal/gateway", "internal/gateway/mcpserver", "internal/node/otelsetup", "internal/job/pool", "internal/job/runs", "internal/job/runs/manager", "worker/otelworker", "examples/search", "examples/peers", "internal/actor/engine", "internal/actor/refusals", "internal/job", "internal/job/pool/output", "telemetry/sampling", "internal/registrar/history"},
	"google.golang.org/protobuf":        {"internal/registrar/history/replica", "internal/testkit/otlpsink"},
	"github.com/fxamacker/cbor":         {"internal/actor/driver", "discovery", "fault", "internal/protocol/directory", "internal/runproto/goworker", "internal/actor/lease", "internal/actor/staying", "internal/codec/value", "internal/journal", "internal/registrar/history/store", "internal/job/queue"},
	"github.com/google/uuid":            {"identity", "discovery", "transport", "internal/trust/keys", "internal/node/otelsetup"},
	"github.com/spf13/pflag":            {"internal/command/cli", "internal/command/settings", "internal/command/node"},
	"go.yaml.in/yaml":                   {"internal/command/cli", "internal/command/settings"},
	"github.com/mattn/go-runewidth":     {"internal/command/node"},
	"golang.org/x/sync":                 {"discovery", "internal/journal", "internal/command/batch", "internal/command/remote", "internal/gateway", "internal/gateway/apptools", "internal/job/batches", "internal/job/runs", "internal/job/runs/manager", "internal/registrar/history", "tools/soak"},
	"golang.org/x/sys":                  {"transport", "internal/job/archive", "internal/job/runs/notes", "internal/trust/provenance", "internal/process", "internal/serve/web"},
	"html/template":                     nil, // With a template, the linker keeps all exported methods of all types: 8 MB.
	"text/template":                     nil,
	"github.com/creack/pty":             {"internal/testkit/terminal"},
	"golang.org/x/term":                 {"internal/testkit/terminal", "internal/base/logging", "internal/command/batch", "internal/command/cli", "internal/command/node", "internal/command/registrar", "examples/search"},
	"golang.org/x/text":                 {"internal/base/textfile", "internal/command/batch"},
}

// pure lists the state machines, and impure what they may not import: they have
// no clock, no lock and no wire.
var pure = []string{"context", "internal/actor/supervision", "internal/job/pool/scheduler", "internal/registrar/dispatch/order", "internal/registrar/dispatch/detector", "internal/registrar/dispatch/tree", "internal/protocol/spread"}

var impure = []string{"context", "log/slog", "math/rand/v2", "net", "os", "sync", "sync/atomic"}

func TestLayers_importsGoDown(t *testing.T) {
	eachFile(t, func(path, pkg string) {
		if _, ok := uses[folderOf(pkg)]; !ok {
			t.Errorf("%s: its folder has no rule", path)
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
			if dep, ok := strings.CutPrefix(imp, module+"/"); ok && !mayImport(pkg, dep) {
				t.Errorf("%s imports %s; %s may import only %v", path, dep, folderOf(pkg), uses[folderOf(pkg)])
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

func TestLayers_examplesImportOnlyWhatUsersCan(t *testing.T) {
	t.Parallel()
	for dep, want := range map[string]bool{
		"cluster": true, "transport/broker": true,
		"internal/node/otelsetup": false, "internal/base/must": false, "transport/internal/bustest": false,
	} {
		if got := mayImport("examples/search", dep); got != want {
			t.Errorf("an example may import %s: %t, want %t", dep, got, want)
		}
	}
}

// Go forbids a cycle of packages, but not one of folders.
func TestLayers_formNoCycle(t *testing.T) {
	t.Parallel()
	for folder := range uses {
		for _, below := range foldersBelow(folder)[1:] {
			if slices.Contains(uses[below], folder) {
				t.Errorf("%s may import %s, which may depend on it", below, folder)
			}
		}
	}
}

// foldersBelow returns folder, and then all on which it may depend.
func foldersBelow(folder string) []string {
	folders := []string{folder}
	for i := 0; i < len(folders); i++ {
		for _, dep := range uses[folders[i]] {
			if !slices.Contains(folders, dep) {
				folders = append(folders, dep)
			}
		}
	}
	return folders
}

// Nodes and servers start from structs, so neither their packages nor any below them may need a command line.
func TestLayers_nodesAndServersNeedNoCommandLine(t *testing.T) {
	t.Parallel()
	folders := foldersBelow("internal/node")
	for _, pkg := range slices.Concat([]string{"internal/command"}, owners["github.com/spf13/cobra"], owners["github.com/spf13/pflag"]) {
		if slices.Contains(folders, folderOf(pkg)) {
			t.Errorf("internal/node may depend on %s, which reads the command line", pkg)
		}
	}
}
