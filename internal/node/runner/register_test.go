package runner

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

func TestRegister_waitsForARegistrarUntilTheJoinTimeout(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		timeout       time.Duration
		failure, want error
	}{
		{time.Hour, cluster.ErrUnreachable, nil},
		{time.Second, cluster.ErrUnreachable, cluster.ErrUnreachable},
		{time.Hour, cluster.ErrMisuse, cluster.ErrMisuse},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			got := register(t.Context(), c.timeout, slog.New(slog.DiscardHandler), func(ctx context.Context) error {
				if time.Since(begun) < time.Minute {
					return c.failure
				}
				return ctx.Err()
			})
			if got != c.want {
				t.Errorf("after a minute of %v, with %v: got %v, want %v", c.failure, c.timeout, got, c.want)
			}
		})
	}
}
