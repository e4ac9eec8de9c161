package poolset

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

func TestWith_splitsTheCommandAsAShellDoes(t *testing.T) {
	t.Parallel()
	for line, want := range map[string][]string{
		"sh":                     {"sh"},
		"  sort\t-t, -k=2 ":      {"sort", "-t,", "-k=2"},
		`sh -c 'echo "$1" | wc'`: {"sh", "-c", `echo "$1" | wc`},
		`sh "b c"d '' e\ f \$`:   {"sh", "b cd", "", "e f", "$"},
		`sh "\"\n\\" 'é\'`:       {"sh", `"\n\`, `é\`},
	} {
		got, err := Configs(nil).With([]string{"p=" + line})
		if err != nil || !slices.Equal(got["p"].Command, want) || got["p"].Protocol != pool.Lines {
			t.Errorf("%s: got %q, %v; want %q", line, got["p"].Command, err, want)
		}
	}
}

func TestWith_refusesWhatItWouldMisread(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"gzip", "=gzip", "p=", "p= ", "p=sh | b", "p=sh > f", "p=sh $HOME", `p=sh "$HOME"`, "p='sh", `p=sh\`, "taken=sh", " p=sh", "p=/missing"} {
		if _, err := (Configs{"taken": {}}).With([]string{flag}); err == nil || cli.CodeOf(err) != usererr.Usage {
			t.Errorf("--pool %q: got %v", flag, err)
		}
	}
}
