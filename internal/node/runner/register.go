package runner

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// registerPause is the time between two tries to register an actor.
const registerPause = 250 * time.Millisecond

// register calls try, which registers an actor. While no registrar answers, it repeats that until timeout has passed.
func register(ctx context.Context, timeout time.Duration, log *slog.Logger, try func(context.Context) error) error {
	begun := time.Now()
	for isFirst := true; ; isFirst = false {
		limited, stop := context.WithTimeout(ctx, StartTimeout)
		err := try(limited)
		stop()
		isAway := errors.Is(err, cluster.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded)
		if !isAway || time.Since(begun) >= timeout {
			return err
		}
		if isFirst {
			// Log: No registrar has answered while the node started. It tries again for the time of `join_timeout`.
			log.Warn("waiting for a registrar", slog.Any("error", err))
		}
		if err := sleep.For(ctx, registerPause); err != nil {
			return err
		}
	}
}
