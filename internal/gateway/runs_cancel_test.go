package gateway

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestProblemOfStop_tellsTheFailuresApart(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err    error // If nil, the work is ending.
		status int
	}{
		{nil, http.StatusGatewayTimeout},
		{context.DeadlineExceeded, http.StatusGatewayTimeout},
		{cluster.ErrNotFound, http.StatusNotFound},
		{cluster.ErrUnreachable, http.StatusServiceUnavailable},
		{errors.Join(cluster.ErrUnreachable, runs.ErrMayBeRun), http.StatusBadGateway},
	} {
		err := problemOfStop("abcdef12", identity.ActorID{Name: "bob", UUID: identity.New()}, runs.Stopped{IsEnding: tt.err == nil}, tt.err)
		if p, ok := errors.AsType[*web.Problem](err); !ok || p.Status != tt.status || IsEnding(err) != (tt.err == nil) {
			t.Errorf("%v becomes %#v, want the status %d", tt.err, err, tt.status)
		}
	}
}

func TestCancelRun_saysThatItHasLookedForAllIDs(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	if p := w.problem(w.do(http.MethodDelete, pathRuns+"/abcdef12", "")); len(p.Errors) == 0 || p.Errors[0].Message != anyKind {
		t.Errorf("got %+v", p)
	}
}
