package helm_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const alerts = "../deploy/monitoring/alerts.yaml"

// A chart can read only its own files, and Go's module archives leave out symbolic links.
func TestAlerts_areCopiedIntoTheChart(t *testing.T) {
	t.Parallel()
	rules := regexp.MustCompile(`(?m)^ *(#.*)?\n`).ReplaceAllString(read(t, alerts), "")
	compare(t, "tandem/files/alerts.yaml", "# Generated from deploy/monitoring/alerts.yaml by make docs. Do not edit.\n"+rules)
}

func TestAlerts_areThoseOfTheManual(t *testing.T) {
	t.Parallel()
	wantYAML(t, objects(t, "prometheusRule.enabled=true")["PrometheusRule/tandem"]["spec"], read(t, alerts))
}

func TestAlerts_takeLabelsPatchesAndTheNameOfTheNodes(t *testing.T) {
	t.Parallel()
	rule := byName(t, renderValues(t, example(t, "Alerts")+"fullnameOverride: jobs"))["PrometheusRule/jobs"]
	wantYAML(t, at(rule, "metadata", "labels", "release"), "prometheus")
	byAlert := make(map[any]any)
	for _, r := range at(rule, "spec", "groups", 0, "rules").([]any) {
		byAlert[at(r, "alert")] = r
	}
	wantYAML(t, []any{at(byAlert["TandemQueueWithoutPool"], "for"), byAlert["TandemClocksDiffer"]}, "[1h, null]")
	if expr := fmt.Sprint(at(byAlert["TandemNodeDown"], "expr")); !strings.Contains(expr, "|jobs-nodes|") {
		t.Errorf("TandemNodeDown misses the service jobs-nodes: %s", expr)
	}
}
