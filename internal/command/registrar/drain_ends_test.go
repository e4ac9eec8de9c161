package registrar

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestDrain_takesNoSilenceForACleanEnd(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		first, later string
		err          error
		want         string
		warns        bool
	}{
		"late success": {first: "running", later: work.StopClean, want: "<nil>"},
		"late failure": {first: "running", later: work.StopFailed, want: "failed at their end"},
		"lost outcome": {first: "running", later: "unknown", want: "it is unknown"},
		"lost journal": {first: "running", want: "it is unknown"},
		"no registrar": {err: errors.New("refused"), want: "refused"},
		"no outcome":   {want: "<nil>", warns: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, hasWarned := time.Now(), false
			check := endCheck{
				remark: func(string, ...any) { hasWarned = true },
				explain: func(context.Context, identity.UUID) (string, error) {
					if time.Since(began) < 10*time.Second {
						return tt.first, tt.err
					}
					return tt.later, tt.err
				},
			}
			if err := check.await(t.Context()); !strings.Contains(fmt.Sprint(err), tt.want) || hasWarned != tt.warns {
				t.Errorf("%s: got %v, warning %v; want %q, warning %v", name, err, hasWarned, tt.want, tt.warns)
			}
		})
	}
}
