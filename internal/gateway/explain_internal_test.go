package gateway

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestUnexplained_namesOtherIDsOnlyToObservers(t *testing.T) {
	t.Parallel()
	other := identity.New().String()
	ambiguous := errors.Join(cluster.ErrMisuse, &journal.AmbiguousError{ID: other[:8], Matches: []string{other, other}})
	for _, seesAll := range []bool{false, true} {
		if err := unexplained(other[:8], ambiguous, seesAll); strings.Contains(err.Error(), other) != seesAll {
			t.Errorf("may see all: %t; got %v", seesAll, err)
		}
	}
}

func TestUnexplained_doesNotTakeADoubtForNotFound(t *testing.T) {
	t.Parallel()
	err := unexplained("abcdef12", errors.Join(cluster.ErrNotFound, cluster.ErrUnreachable), true)
	if p, ok := errors.AsType[*web.Problem](err); !ok || p.Status != http.StatusServiceUnavailable {
		t.Errorf("got %v, want status 503", err)
	}
}
