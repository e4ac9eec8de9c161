package dashboard

import (
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestArrange_putsEachRunBelowItsParent(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		lines []string // Each has the ancestors of a run, and then the run.
		want  string
	}{
		{[]string{"a", "ac", "ab", "abd"}, "0a 1b 2d 1c "},
		{[]string{"abc"}, "0a 1b 2c "},
		{[]string{"aba", "cd"}, "0c 1d "}, // A cycle ends.
	} {
		all := make(map[identity.UUID]*journal.Run)
		for _, line := range tt.lines {
			run := new(journal.Run)
			for i := range line {
				run.Ancestors, run.ID = run.Ancestors.With(run.ID), identity.UUID{line[i]}
			}
			all[run.ID] = run
		}
		got := ""
		for _, row := range arrange(all) {
			got += fmt.Sprintf("%d%c ", row.Depth, row.ID[0])
		}
		if got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.lines, got, tt.want)
		}
	}
}
