package node

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/node/poolset"
)

func TestServiceName_tellsServersMachinesAndAppsApart(t *testing.T) {
	t.Parallel()
	two := poolset.Configs{"shop": {}, "mail": {}}
	for want, tt := range map[string]struct {
		role Role
		apps poolset.Configs
	}{"node": {}, "tandem-server": {Server, two}, "tandem-machine": {Machine, nil}, "mail+shop": {Machine, two}} {
		l := &Launcher{Role: tt.role}
		l.apps.pools = tt.apps
		if got := l.serviceName(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// It is not parallel, because it sets variables.
func TestServiceName_ofWorkersYieldsToTheUsers(t *testing.T) {
	t.Setenv("OTEL_TRACES_EXPORTER", "console")
	t.Setenv("OTEL_SDK_DISABLED", "")
	for _, tt := range []struct{ name, attributes, want string }{{"", "service.namespace=a", "shop"}, {"own", "", ""}, {"", "service.name=own", ""}} {
		t.Setenv("OTEL_SERVICE_NAME", tt.name)
		t.Setenv("OTEL_RESOURCE_ATTRIBUTES", tt.attributes)
		if got := withServiceName(nil, "shop")["OTEL_SERVICE_NAME"]; got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
