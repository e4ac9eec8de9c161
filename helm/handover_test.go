package helm_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHandover_isNoRegistrar(t *testing.T) {
	t.Parallel()
	all := objects(t, `registrar.podLabels.scraped="yes"`, `registrar.podAnnotations.scraped="yes"`)
	pod := fmt.Sprint(all["Deployment/tandem-handover"])
	// With the last three, an image without the handover would never be ready.
	for _, text := range []string{"scraped", "8400", "key:node", "tokens", "TANDEM_KEYS", "--http", "Probe"} {
		if strings.Contains(pod, text) {
			t.Errorf("the handover pod has %q", text)
		}
	}
}

func TestHandover_ofAnUninstalledReleaseStopsAnInstall(t *testing.T) {
	t.Parallel()
	labels := object{"app.kubernetes.io/component": "handover", "app.kubernetes.io/instance": "tandem"}
	pod := object{"metadata": object{"name": "left", "labels": labels, "deletionTimestamp": "2026-01-01T00:00:00Z"}}
	api := httptest.NewServer(kubernetesWith(t, "/api/v1/namespaces/prod/pods", object{"kind": "PodList", "apiVersion": "v1", "items": []object{pod}}))
	defer api.Close()
	for release, want := range map[string]bool{"tandem": true, "other": false} {
		_, stderr, err := helm(t, "template", release, "tandem", "--namespace=prod", "--dry-run=server",
			"--kube-apiserver="+api.URL, "--disable-openapi-validation",
			"--set=keys.existingSecret=k,nodes.default=null,networkPolicy.enabled=false,registrar.podDisruptionBudget=null")
		if (err != nil) != want || strings.Contains(stderr, "delete pod left") != want {
			t.Errorf("%s: got %v and %q, want a refusal: %v", release, err, stderr, want)
		}
	}
}
