package checks

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// The prefixes of packages that only a server or a node with a port needs.
var (
	serverSide = []string{
		"github.com/modelcontextprotocol/", "github.com/google/jsonschema-go/", // MCP
		"github.com/nats-io/nats-server/", "net/http/pprof", // the broker
		"go.etcd.io/",       // Raft, and its file
		"github.com/jackc/", // PostgreSQL
	}
	// A service needs the framework for the gateway in its own process, and exports its telemetry.
	serviceSide = []string{
		"github.com/danielgtaylor/huma/",
		"go.opentelemetry.io/otel/sdk", "github.com/prometheus/", "google.golang.org/", "expvar", "golang.org/x/net/trace",
	}
)

func TestLinks_aProgramGetsOnlyWhatItUses(t *testing.T) {
	t.Parallel()
	for pkg, banned := range map[string][]string{
		"cluster":   slices.Concat(serverSide, serviceSide),
		"client":    slices.Concat(serverSide, serviceSide),
		"worker":    slices.Concat(serverSide, serviceSide),
		"service":   serverSide,
		"telemetry": slices.Concat(serverSide, serviceSide),
	} {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{.ImportPath}} {{join .Imports ` `}}", "./"+pkg).Output()
		if err != nil {
			t.Fatalf("list the packages of %s: %v", pkg, err)
		}
		isBanned := func(path string) bool {
			return slices.ContainsFunc(banned, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
		}
		for line := range strings.Lines(string(out)) {
			paths := strings.Fields(line)
			if i := slices.IndexFunc(paths, isBanned); i > 0 {
				t.Errorf("%s links %s, which %s imports", pkg, paths[i], paths[0])
			}
		}
	}
}
