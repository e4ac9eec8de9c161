package memlimit

import (
	"fmt"
	"slices"
	"testing"
)

func TestCleanMappings_haveNothingThatCouldBeLost(t *testing.T) {
	t.Parallel()
	const program = "/opt/my tools/tandem"
	for name, c := range map[string]struct {
		access, file       string
		anonymous, swapped int
		want               []mapping
	}{
		"code":         {"r-xp", program, 0, 0, []mapping{{0x400000, 0x4ff000}}},
		"constants":    {"r--p", program, 0, 0, []mapping{{0x400000, 0x4ff000}}},
		"variables":    {"rw-p", program, 0, 0, nil},
		"relocated":    {"r--p", program, 8, 0, nil},
		"swapped out":  {"r--p", program, 0, 8, nil},
		"another file": {"r--s", program + ".db", 0, 0, nil},
		"no file":      {"r--p", "", 0, 0, nil},
	} {
		smaps := fmt.Sprintf("00400000-004ff000 %s 00000000 fe:00 12    %s\nRss: 64 kB\nAnonymous: %d kB\nSwap: %d kB\nVmFlags: rd\n",
			c.access, c.file, c.anonymous, c.swapped)
		if got := cleanMappings(smaps, program); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %x, want %x", name, got, c.want)
		}
	}
}
