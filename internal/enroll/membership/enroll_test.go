package membership

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/webcore"
)

func TestWarnOfWait_suggestsANewAddressOnlyIfNoServerAnswers(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]bool{
		enroll.ErrUnreachable: true,
		webcore.Problemf(http.StatusServiceUnavailable, "", "from a proxy"): true,
		webcore.Problemf(http.StatusServiceUnavailable, "busy", "busy"):     false,
	} {
		var log strings.Builder
		j := Joiner{log: slog.New(slog.NewTextHandler(&log, nil))}
		j.warnOfWait("a.example", fmt.Errorf("server: %w", err))
		if strings.Contains(log.String(), "new address") != want {
			t.Errorf("%v: got %s", err, &log)
		}
	}
}
