package daemon

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/transport"
)

func TestNode_staysReadyForResumeGrace(t *testing.T) {
	t.Parallel()
	r, stop := start(t, fixed(t, Config{}))
	patient := node(t, cluster.Config{Join: r.NATSURL, ResumeGrace: time.Hour})
	hasty := node(t, cluster.Config{Join: r.NATSURL, ResumeGrace: 100 * time.Millisecond})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "both have lost their NATS, and one is not ready", func() bool {
		return patient.Err() != nil && errors.Is(hasty.Ready(), transport.ErrDisconnected)
	})
	if err := patient.Ready(); err != nil {
		t.Errorf("Ready = %v, want nil", err)
	}
}
