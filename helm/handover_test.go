package helm_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestHandover_isNoRegistrar(t *testing.T) {
	t.Parallel()
	all := objects(t, `registrar.podAnnotations={"prometheus.io/scrape": "true"}`)
	pod := fmt.Sprint(all["Deployment/tandem-handover"])
	// With the last three, an image without the handover would never be ready.
	for _, text := range []string{"scrape", "8400", "key:node", "tokens", "TANDEM_KEYS", "--http", "Probe"} {
		if strings.Contains(pod, text) {
			t.Errorf("the handover pod has %q", text)
		}
	}
}

func TestHandover_passesThePoliciesThatTheRegistrarPasses(t *testing.T) {
	t.Parallel()
	all := objects(t, `registrar.podLabels.team="a"`, `registrar.podAnnotations.mesh="on"`)
	pod := fmt.Sprint(all["Deployment/tandem-handover"])
	for _, text := range []string{"team:a", "mesh:on"} {
		if !strings.Contains(pod, text) {
			t.Errorf("the handover pod lacks %q", text)
		}
	}
}
