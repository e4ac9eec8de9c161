//go:build unix

package runlog

import (
	"log/slog"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
)

func TestRename_movesALogThatIsOpen(t *testing.T) {
	t.Parallel()
	d := must.Get(Open(t.TempDir(), DefaultSize, slog.New(slog.DiscardHandler)))
	from, to := identity.New(), identity.New()
	w := d.Create(from)
	w.Write(1, []byte("frame "))
	d.Rename(from, to)
	w.Close([]byte("end"))
	_, isLeft := d.Segments(from)
	if got := string(d.Read(to, 1)) + string(d.Read(to, 0)); got != "frame end" || isLeft {
		t.Errorf("the new log has %q, and the old one is left: %t", got, isLeft)
	}
}
