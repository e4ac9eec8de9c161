package asking

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestResolve_theDefaultHasTheSchemeOfTheKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bearer := cli.AddTokenFile(new(cobra.Command), &dir)
	want := func(given, addr string) {
		t.Helper()
		if got := Resolve([]string{given}, bearer)[0]; got != addr {
			t.Errorf("%s becomes %s, want %s", given, got, addr)
		}
	}
	want(DefaultAddr, DefaultAddr)
	if err := keys.AddAuthority(dir); err != nil {
		t.Fatal(err)
	}
	want(DefaultAddr, "https://127.0.0.1:8400")
	want("http://proxy:8401", "http://proxy:8401")
}
