//go:build unix

package pool

import (
	"errors"
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

func TestKeyed_newKeysStartWhereTheirEndpointExists(t *testing.T) {
	t.Parallel()
	s := openKeys(t)
	old, updated := s.host(s.Node("old"), Config{}.as("outdated")), s.host(s.Node("new"), Config{}.as("worker"))
	caller := s.Node("caller")
	keys := 0
	for ; keys < 8 || old.Stats().Started == 0; keys++ {
		s.pid(s.ctx, caller.Entity("s", strconv.Itoa(keys)))
	}
	if got := old.Stats(); got.Started != 1 || got.Idle != 0 {
		t.Errorf("the old pool has %+v, want one worker that has ended", got)
	}
	if _, err := cluster.Func[any, any]("typo").Call(s.ctx, caller.Entity("s", "other"), nil); !errors.Is(err, cluster.ErrNoEndpoint) {
		t.Errorf("got %v, want ErrNoEndpoint", err)
	}
	if got := int(old.Stats().Started+updated.Stats().Started) - keys - 1; got != 1 {
		t.Errorf("an unknown endpoint has started %d workers, want 1", got)
	}
}
