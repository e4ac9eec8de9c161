//go:build unix

package client_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// Between processes, a tab stands for the fraction of a whole float of Go.
func TestSchedule_aTabOfItsUserIsNoFraction(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	show := cluster.Func[value.Undecoded, string]("show").Serve(func(_ context.Context, arg value.Undecoded) (string, error) {
		text, err := arg.JSON()
		return string(text), err
	})
	must(w.Node().Spawn(ctx, "tabs", show))(t)
	const body = "{\"cron\":\"@every 100h\",\"actor\":\"tabs\",\"endpoint\":\"show\",\"arg\":[1\t,2.0,3\t]}"
	t.Log(w.request(t, http.MethodPut, "/v1/schedules/tabs", body, http.Header{"Content-Type": {"application/json"}}))
	run := must(cluster.Func[any, string]("show").RunSchedule(ctx, w.client(t, "web").Named("tabs"), "tabs"))(t)
	equal(t, must(run.Wait(ctx))(t), "[1,2.0,3]")
}
