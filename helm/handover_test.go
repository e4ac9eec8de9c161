package helm_test

import (
	"fmt"
	"slices"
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

func TestNotes_sayWhatPlainRegistrarsLack(t *testing.T) {
	t.Parallel()
	const (
		tls      = "no TLS"
		volumes  = "no volumes"
		handover = "handover pod is deprecated"
		join     = "No machine or person can join"
		page     = "docs/kubernetes-servers.md"
	)
	for set, want := range map[string][]string{
		"server.enabled=false":               {tls, volumes, handover, join, page},
		"registrar.replicas=3,tls.secret=a":  {volumes, join, page},
		"registrar.persistence.enabled=true": {tls, join, page},
		"registrar.database.secret=a":        {tls, join, page},
		"server.enabled=true":                nil,
	} {
		stdout, stderr, err := helm(t, "install", "tandem", "tandem", "--dry-run=client", "--set="+set)
		if err != nil {
			t.Fatalf("%v\n%s", err, stderr)
		}
		_, notes, _ := strings.Cut(stdout, "NOTES:")
		got := slices.DeleteFunc([]string{tls, volumes, handover, join, page}, func(text string) bool { return !strings.Contains(notes, text) })
		if !slices.Equal(got, want) {
			t.Errorf("with %s, the notes say %q, want %q", set, got, want)
		}
	}
}
