package helm_test

import (
	"fmt"
	"strings"
	"testing"
)

// A chart reads only its own files, and a Go module has no symbolic links, so the chart has a copy of the rules.
func TestAlerts_areThoseOfTheManual(t *testing.T) {
	t.Parallel()
	rules := read(t, "../deploy/monitoring/alerts.yaml")
	compare(t, "tandem/alerts.yaml", rules)
	spec := fmt.Sprint(objects(t, "serviceMonitor.alerts=true")["PrometheusRule/tandem"]["spec"])
	if got, want := strings.Count(spec, "alert:Tandem"), strings.Count(rules, "- alert: "); got != want {
		t.Errorf("the chart has %d rules, want %d", got, want)
	}
}
