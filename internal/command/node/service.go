package node

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/node/otelsetup"
)

// A Role is what a process is in its cluster, as its name in telemetry. The zero Role is that of a plain node.
type Role string

// The roles of processes.
const (
	Server  Role = "tandem-server"
	Machine Role = "tandem-machine"
)

// serviceName returns the default name of a process of tandem in telemetry. One that runs apps is named for their pools,
// unless it is a server.
func (l *Launcher) serviceName() string {
	if len(l.apps.pools) > 0 && l.Role != Server {
		return strings.Join(slices.Sorted(maps.Keys(l.apps.pools)), "+")
	}
	return cmp.Or(string(l.Role), "node")
}

// withServiceName returns the variables for the workers of an app's pool. If traces are exported and nobody has named
// the service, it gets the name of the pool. Python's SDK prefers a name in the app's code.
func withServiceName(env map[string]string, pool string) map[string]string {
	const name, attributes = "OTEL_SERVICE_NAME", "OTEL_RESOURCE_ATTRIBUTES"
	isNamed := os.Getenv(name) != "" || strings.Contains(os.Getenv(attributes)+env[attributes], "service.name=")
	if isNamed || !otelsetup.ExportsTraces() {
		return env
	}
	named := map[string]string{name: pool}
	maps.Copy(named, env)
	return named
}
