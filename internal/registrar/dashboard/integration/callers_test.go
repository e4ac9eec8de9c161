package integration_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

func TestPage_ofAnActorSaysWhoCallsItAndWhatFailed(t *testing.T) {
	t.Parallel()
	const charge = cluster.Func[int, int]("charge")
	w := newWorld(t, daemon.Config{})
	bank := must.Get(w.node("one").Spawn(t.Context(), "bank", charge.Serve(func(_ context.Context, cents int) (int, error) {
		if cents == 0 {
			return 0, errors.New("nothing to charge")
		}
		return cents, nil
	})))
	fromShop := w.node("<b>shop").Portal(bank.ID())
	for cents := range 4 {
		if _, err := charge.Call(t.Context(), fromShop, cents); (err != nil) != (cents == 0) {
			t.Fatalf("charge(%d) returns %v", cents, err)
		}
	}
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Click("#nodes button", "bank")
	p.Click("#ask a", "Who calls it")
	p.Shows("#callers tbody tr", "<b>shop", "charge", "25 %")
	p.Shows("#runs", "go:<b>shop", "nothing to charge")
}
