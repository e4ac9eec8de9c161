package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/directory"
)

func TestNodeItem_doesNotGuessAnEviction(t *testing.T) {
	t.Parallel()
	if got := newRegistry(time.Second).nodeItem(identity.NodeID{Name: "a", UUID: identity.New()}); got.State != directory.Unknown {
		t.Errorf("got %+v, want it unknown", got)
	}
}
