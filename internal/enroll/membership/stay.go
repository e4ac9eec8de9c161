package membership

import (
	"context"
	"log/slog"
	"slices"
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

// Stay keeps the addresses of the servers up to date for the connections and the next start. It returns nil when ctx is
// done, or an error when the machine was removed.
func (j *Joiner) Stay(ctx context.Context, isConnected func() bool) error {
	j.seeker.stop()
	for last, pause := time.Now(), time.Duration(0); sleep.For(ctx, cutOffPause) == nil; {
		due := pause
		if isConnected() {
			due, pause = refreshInterval, 0
		}
		if needsRefresh := j.takeNotice(); !needsRefresh && time.Since(last) < due {
			continue
		}
		if err := j.member.Refresh(ctx); err != nil {
			j.log.Debug("addresses of the servers not refreshed", slog.String("error", err.Error()))
		}
		last, pause = time.Now(), min(max(2*pause, cutOffPause), refreshInterval)
		j.followServers()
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

// Hear takes a message from [enroll.ServersSubject] for [Joiner.Stay]. Any goroutine may call it.
func (j *Joiner) Hear(_, _ string, notice []byte) { j.notice.Store(new(slices.Clone(notice))) }

// takeNotice saves the list that a server has sent, if there is a new one. It reports whether the servers must be asked.
func (j *Joiner) takeNotice() (needsRefresh bool) {
	notice := j.notice.Swap(nil)
	if notice == nil {
		return false
	}
	needsRefresh, err := j.member.Hear(*notice)
	if err != nil {
		j.log.Debug("addresses of the servers not refreshed", slog.String("error", err.Error()))
	}
	j.followServers()
	return needsRefresh
}

// followServers gives the connections of the machine the servers that it knows now.
func (j *Joiner) followServers() {
	j.advise(j.member)
	strangers := j.member.Strangers()
	for _, addr := range strangers {
		if !slices.Contains(j.strangers, addr) {
			// Log: A saved address leads to another cluster, or to a trial of a backup, so the machine does not use it. To move
			// the machine to a restored server, give `tandem join` a new token from that server.
			j.log.Warn("another cluster has the address of a server", slog.String("addr", addr))
		}
	}
	j.strangers = strangers
}

// advise gives the connections of the machine the servers of m. Any goroutine may call it.
func (j *Joiner) advise(m *enroll.Member) {
	if j.post != nil {
		j.post.Set(m.Advice())
	} else if routes := m.Tunnels(); routes != nil { // The ports of open tunnels need a route.
		j.tunnels.set(routes)
	}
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
