package runner

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

func TestRun_refusesSettingsThatCannotWork(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[string]func(*Config){
		"no URL":           func(c *Config) { c.URL = "" },
		"not host:port":    func(c *Config) { c.HTTP = "8080" },
		"command: missing": func(c *Config) { c.Pools = poolset.Configs{"empty": {}} },
	} {
		cfg := Defaults()
		cfg.URL = "nats://" + testkit.FreeAddr(t)
		spoil(&cfg)
		err := Run(t.Context(), cfg)
		if e, ok := errors.AsType[*usererr.Error](err); !ok || e.Code != usererr.Usage || !strings.Contains(e.Error(), want) {
			t.Errorf("got %v, want a usage error with %q", err, want)
		}
	}
}
