package node

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/must"
)

func TestSecrets_includeTheHistoryOfTheRegistrarsUnit(t *testing.T) {
	t.Parallel()
	unit := must.Get(os.ReadFile("../../../deploy/systemd/tandem-registrar.service"))
	m := regexp.MustCompile(`--state-dir=(\S+)`).FindSubmatch(unit)
	if m == nil || !slices.Contains(systemSecrets, string(m[1])) {
		t.Errorf("the unit has %q, and hidden are %q", m, systemSecrets)
	}
}
