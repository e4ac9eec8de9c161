package engine

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/transport"
)

func TestLookUp_saysNotFoundOnlyIfNoVoterIsMissing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		voters       string
		second, want error // second is the result of the second find.
	}{
		{"none", nil, fault.ErrNotFound},
		{"silent", nil, nil},
		{"silent", fault.ErrNotFound, fault.ErrUnreachable},
		{"disconnected", fault.ErrNotFound, fault.ErrUnreachable},
	} {
		synctest.Test(t, func(t *testing.T) {
			bus := transport.NewMemory().Attach()
			defer func() { _ = bus.Close() }()
			switch tt.voters {
			case "silent":
				defer must.Get(bus.Subscribe("tandem.default.api.holder", "", func(_, _ string, _ []byte) {}))()
			case "disconnected":
				bus.Disconnect()
			}
			n := &Node{Leases: lease.NewClient(lease.ClientConfig{Bus: bus, Realm: "default"})}
			next := fault.ErrNotFound
			_, err := LookUp(t.Context(), n, "entity:lamp:a", func(context.Context, string) (_ int, err error) {
				err, next = next, tt.second
				return 0, err
			})
			if !errors.Is(err, tt.want) {
				t.Errorf("%+v: got %v", tt, err)
			}
		})
	}
}
