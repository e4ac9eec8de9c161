package daemon

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestFindings_areThoseOfTheirTexts(t *testing.T) {
	t.Parallel()
	m := discovery.Member{Name: "c", Addr: "[2001:db8::1]:7946"}
	findingtest.Check(t, registrarDown(m), finding.Down)
	findingtest.Check(t, fmt.Errorf("registrar a cannot serve: %w", errMinority), finding.CutLink)

	ctx, stop := context.WithCancel(t.Context())
	stop() // So every probe fails, and sends nothing.
	var f findings
	new(registrar).probePorts(ctx, &f, m, ports{NATS: "[::]:4222", Route: "[::]:6222", Ring: "[::]:7947"})
	f.Wait()
	if len(f.all) != 6 {
		t.Errorf("got %+v, want six closed ports", f.all)
	}
	for _, one := range f.all {
		findingtest.Check(t, one.Errorf("%s", one.Text))
	}
}

func TestRegistryTroubles_nameTheRegistrarsBeyondASplit(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	r := startParts(t, Config{})
	split := finding.Finding{Code: finding.Split, Registrars: []string{"c"}}
	testkit.Eventually(t, "the checkup has the split", func() bool {
		r.mesh.split.Store(&partition{err: split.Errorf("reworded")}) // The mesh soon finds that there is none.
		checkup, err := r.http.Checkup(t.Context())
		found := checkup.Status.Findings
		return err == nil && len(found) > 0 && found[0].Code == finding.Split && slices.Equal(found[0].Registrars, split.Registrars)
	})
}
