package daemon

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

func TestNode_staysReadyForResumeGrace(t *testing.T) {
	testkit.SkipIfShort(t)
	t.Parallel()
	r, stop := start(t, fixed(t, Config{}))
	waiting := node(t, cluster.Config{Join: r.NATSURL, ResumeGrace: time.Hour})
	hasty := node(t, cluster.Config{Join: r.NATSURL, ResumeGrace: 100 * time.Millisecond})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "both have lost their NATS, and one is not ready", func() bool {
		return waiting.Err() != nil && errors.Is(hasty.Ready(), transport.ErrDisconnected)
	})
	if err := waiting.Ready(); err != nil {
		t.Errorf("Ready = %v, want nil", err)
	}
}
