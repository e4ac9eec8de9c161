package finding

import (
	"fmt"
	"syscall"
	"testing"
)

func TestIn_blamesTheDiskOnlyWithoutABetterCode(t *testing.T) {
	t.Parallel()
	full := syscall.ENOSPC
	for _, tt := range []struct {
		err  error
		want Code
	}{
		{fmt.Errorf("save: %w", full), File},
		{Unwritten.Errorf("save: %w", full), File},
		{Down.Errorf("ask: %w", full), Down},
		{Unwritten.Errorf("save: %w", syscall.EACCES), Unwritten},
	} {
		if got := In(tt.err); got.Code != tt.want || got.Text != tt.err.Error() {
			t.Errorf("%v gives %+v, want the code %q", tt.err, got, tt.want)
		}
	}
}

func TestParse_givesACodeOnlyToAKnownText(t *testing.T) {
	t.Parallel()
	if got := parse("registrar b at 192.0.2.1:7946 answers neither probe"); got.Code != Down || got.Host != "192.0.2.1" {
		t.Errorf("a registrar that is down: %+v", got)
	}
	const unknown = "something else is wrong"
	if got := parse(unknown); got.Code != "" || got.Text != unknown {
		t.Errorf("an unknown text: %+v", got)
	}
}
