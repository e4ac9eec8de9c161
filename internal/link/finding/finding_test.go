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
