package membership

import (
	"context"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file keeps a machine in step with its servers while its node runs.

const (
	// refreshInterval is how often a machine asks for the addresses of the servers, and for its standing.
	refreshInterval = 30 * time.Second
	// cutOffPause is how soon it asks when it has lost its connection. The pause doubles while that lasts.
	cutOffPause = 500 * time.Millisecond
)

// Stay keeps the addresses of the servers up to date for the tunnels and the next start. It returns nil when ctx is
// done, or an error when the machine was removed.
func (j *Joiner) Stay(ctx context.Context, isConnected func() bool) error {
	for last, pause := time.Now(), time.Duration(0); sleep.For(ctx, cutOffPause) == nil; {
		due := pause
		if isConnected() {
			due, pause = refreshInterval, 0
		}
		if time.Since(last) < due {
			continue
		}
		if err := j.member.Refresh(ctx); err != nil {
			j.log.Debug("addresses of the servers not refreshed", slog.String("error", err.Error()))
		}
		last, pause = time.Now(), min(max(2*pause, cutOffPause), refreshInterval)
		j.tunnels.set(j.member.Tunnels())
		if err := j.followStanding(ctx); err != nil {
			return err
		}
		if isConnected() { // Its key is valid, even if one server has not heard of it.
			continue
		}
		if err := j.followExpiry(ctx); err != nil {
			return err
		}
	}
	return nil
}

// followStanding acts on what a server has last said about the machine's key. It fails if the machine was removed.
func (j *Joiner) followStanding(ctx context.Context) error {
	switch standing := j.member.Standing(); {
	case standing.Removal != enroll.Removal{}:
		return usererr.Errorf(usererr.Permission, "to add it again, give it a new token; "+enroll.TokenHint(enroll.Join), "this machine %v", standing.Removal)
	case standing.IsShared:
		j.getOwnKey(ctx)
	case !standing.IsUnknown:
		j.stayEphemeral(ctx)
	}
	return nil
}

// getOwnKey exchanges the key that nodes share for one of this machine alone, so that it can be removed. A failure is
// only logged, because the next refresh tries again.
func (j *Joiner) getOwnKey(ctx context.Context) {
	if j.dir == "" { // The keys are borrowed.
		return
	}
	lock, err := j.lockKeys(ctx)
	if err == nil {
		defer lock.Close() //nolint:errcheck // Nothing was written.
		err = j.member.GetOwnKey(ctx, j.cfg.Name)
	}
	if err != nil && ctx.Err() == nil {
		// Log: The machine works, but cannot be removed. It keeps trying; it must be able to write to its directory of keys.
		j.log.Warn("this machine still has the shared key", slog.String("error", err.Error()))
	}
}
