package lookup

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

func TestProblem_keepsTheReleasedStatusOfEachRoute(t *testing.T) {
	t.Parallel()
	mayExist := uncertain.Errorf("a node is silent: %w", fault.ErrNotFound)
	for _, tt := range []struct {
		route Route
		err   error
		want  string // The status, the code and the exit code.
	}{
		{GatewayExplain, mayExist, "503 in-doubt 5"},
		{RegistrarExplain, mayExist, "404 not-found 3"},
		{RegistrarRun, mayExist, "502 unreachable 5"},
		{Dashboard, mayExist, "503 in-doubt 5"},
		{GatewayRun, &runs.UnknownError{}, "404 run-not-found 3"},
		{GatewayBatch, batches.ErrUnknown, "404 batch-not-found 3"},
		{Dashboard, batches.ErrUnknown, "404 not-found 3"},
		{GatewayCancel, fault.ErrNotFound, "404 context-not-found 3"},
		{GatewayBatch, batches.ErrInvalid, "400 invalid 2"},
		{Dashboard, batches.ErrInvalid, "422 invalid 2"},
		{RegistrarExplain, &journal.AmbiguousError{}, "409 ambiguous 2"},
		{DashboardCancel, &NotOwnError{}, "403 scope 7"},
		{GatewayRun, fault.ErrBusy, "429 busy 1"},
		{GatewayRun, errors.Join(&fault.RemoteError{}, fault.ErrUnreachable), "502 unreachable 5"},
		{RegistrarCancel, fault.ErrBusy, "502 not-canceled 5"},
	} {
		p := tt.route.Problem(tt.err)
		if got := fmt.Sprintf("%d %s %d", p.Status, p.Code, ExitCode(p)); got != tt.want {
			t.Errorf("route %b reports %v as %s, want %s", tt.route, tt.err, got, tt.want)
		}
	}
}

func TestProblem_leavesOtherErrorsOnlyToTheGateway(t *testing.T) {
	t.Parallel()
	for route := GatewayRun; route <= DashboardCancel; route <<= 1 {
		if p := route.Problem(errors.New("other")); (p == nil) != (route <= GatewayExplain) {
			t.Errorf("route %b reports %v", route, p)
		}
	}
}
