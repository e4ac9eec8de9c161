package cluster

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/internal/protocol/work"
	runattempt "github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

func TestSender_dependsOnATokenOnlyForOtherOwners(t *testing.T) {
	t.Parallel()
	n := &Node{cfg: Config{Owner: "shop"}}
	for by, want := range map[string]bool{"shop": true, "shop/ann": true, "ann/shop": false} {
		ctx := context.WithValue(work.WithOrigin(t.Context(), "token"), runattempt.Key{}, &runattempt.Attempt{By: by})
		if got := n.sender(ctx, runapi.Queue); got.Origin != "token" || got.IsOwn != want {
			t.Errorf("a run of %s sends %+v, want its origin, and IsOwn %t", by, got, want)
		}
	}
}
