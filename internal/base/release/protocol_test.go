package release

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheck_looksOnlyAtTheProtocol(t *testing.T) {
	t.Parallel()
	if err := (Build{Protocol, "9.0.0"}).Check("node a", "server b"); err != nil {
		t.Error(err)
	}
	for theirs, wants := range map[Build][]string{
		{}:                      {"0.7.0 or earlier", "update node a"},
		{1, "0.6.0"}:            {"0.6.0", "update node a"},
		{Protocol + 1, "9.0.0"}: {"9.0.0", "update server b"},
	} {
		got := fmt.Sprint(theirs.Check("node a", "server b"))
		for _, want := range append(wants, Version) {
			if !strings.Contains(got, want) {
				t.Errorf("%+v: got %q, want %q in it", theirs, got, want)
			}
		}
	}
}

func TestParseBuild_readsOnlyAWord(t *testing.T) {
	t.Parallel()
	for word, want := range map[string]Build{
		Own().Word(): Own(), "6/1.0.0-rc.1": {6, "1.0.0-rc.1"},
		"": {}, "5": {}, "10.0.0.1:6222": {}, "x/1.0.0": {}, "5/" + strings.Repeat("9", maxVersion+1): {},
	} {
		if got := ParseBuild(word); got != want {
			t.Errorf("%q: got %+v", word, got)
		}
	}
}
