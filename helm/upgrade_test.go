package helm_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Without a cluster, the chart finds no StatefulSet. So a copy of it gets one from a further template.
func TestChart_refusesAnUpgradeFromAReleaseThatIsTooOld(t *testing.T) {
	t.Parallel()
	const set = `{"metadata": {"name": "r", "labels": {"helm.sh/chart": "tandem-%s"}},
		"spec": {"replicas": %d, "template": {"spec": {"containers": [{"image": "ghcr.io/tandem-actors/tandem:%s"}]}}}}`
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("tandem")); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		chart, tag, nextTag string
		replicas            int
		isRefused           bool
	}{
		{"0.1.0", "custom", "", 3, true},
		{"0.4.0", "0.1.0", "", 1, true},
		{"0.1.0", "0.1.0", "", 0, false},
		{"0.1.0", "0.1.0", "0.1.0", 1, false},
		{"0.4.0", "custom", "", 1, false},
	} {
		text := fmt.Sprintf(`{{ include "tandem.checkUpgrade" (list . (fromJson %q)) }}`, fmt.Sprintf(set, tt.chart, tt.replicas, tt.tag))
		if err := os.WriteFile(dir+"/templates/upgrade.yaml", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, stderr, err := helm(t, "template", "tandem", dir, "--set-string=image.tag="+tt.nextTag)
		if (err != nil) != tt.isRefused || strings.Contains(stderr, "through each release") != tt.isRefused {
			t.Errorf("%+v: got %v: %s", tt, err, stderr)
		}
	}
}
