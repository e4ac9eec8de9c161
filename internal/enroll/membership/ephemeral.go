package membership

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// rejoinTimeout is how long an expired machine without a valid token goes on. Another of its nodes may have one.
const rejoinTimeout = 10 * time.Second

var errNoToken = errors.New("it has no token")

// expiry is what a machine knows about being ephemeral.
type expiry struct {
	removeAfter time.Duration // as a server has last said; zero unless the machine is ephemeral
	refusedAt   time.Time     // since when it cannot join again, or zero
	hasWarned   bool          // that it has not become ephemeral
}

// AskPolicy asks the servers for the policy of the machine. After an error, it returns the last one known.
func (j *Joiner) AskPolicy(ctx context.Context) (enroll.Policy, error) {
	err := j.member.Refresh(ctx)
	return j.policy(), err
}

// policy returns what the servers have last said, or will say once they know that the machine is ephemeral.
func (j *Joiner) policy() enroll.Policy {
	policy := j.member.Standing().Policy
	policy.RemoveAfter = cmp.Or(policy.RemoveAfter, j.cfg.RemoveAfter)
	return policy
}

// stayEphemeral notes whether a machine with a valid key is ephemeral, and asks for that if it should be.
func (j *Joiner) stayEphemeral(ctx context.Context) {
	e := &j.expiry
	e.refusedAt = time.Time{}
	if j.cfg.RemoveAfter > 0 && j.member.Standing().RemoveAfter == 0 {
		if err := j.member.BecomeEphemeral(ctx, j.cfg.RemoveAfter); err != nil && !e.hasWarned {
			e.hasWarned = true
			// Log: No server has confirmed `--ephemeral`, so the machine may stay listed when it has gone. It keeps trying.
			j.log.Warn("this machine may not be ephemeral yet", slog.String("error", err.Error()))
		}
	}
	e.removeAfter = cmp.Or(j.member.Standing().RemoveAfter, e.removeAfter)
}

// RejoinIfExpired reports whether the machine had expired, and has got a new key. A machine that has started while no
// server answered learns of its expiry only from the refusal of its node.
func (j *Joiner) RejoinIfExpired(ctx context.Context) bool {
	// Unlike Refresh, Move waits for a server that is starting.
	if j.cfg.Token == "" || j.member.Move(ctx, []string{j.member.Address()}) != nil {
		return false
	}
	return j.member.Standing().IsUnknown && j.rejoin(ctx) == nil // A machine that an operator has removed must stay out.
}

// followExpiry joins again if the machine has expired while its node ran, as during a sleep. It fails if there is no
// valid token for that. After other failures, the next refresh tries again.
func (j *Joiner) followExpiry(ctx context.Context) error {
	if j.expiry.removeAfter == 0 || !j.member.Standing().IsUnknown {
		return nil
	}
	err := j.rejoin(ctx)
	p, isAnswer := errors.AsType[*webcore.Problem](err)
	if isRefused := errors.Is(err, errNoToken) || isAnswer && p.Status < http.StatusInternalServerError; !isRefused {
		return nil
	}
	j.expiry.refusedAt = cmp.Or(j.expiry.refusedAt, time.Now())
	if time.Since(j.expiry.refusedAt) < rejoinTimeout {
		return nil
	}
	const text = "this machine is ephemeral, was removed while it was away, and cannot join again: %w"
	return usererr.Errorf(usererr.Permission, "give it a new token; "+enroll.TokenHint(enroll.Join), text, err)
}

// rejoin gets a new key with the token.
func (j *Joiner) rejoin(ctx context.Context) error {
	if j.cfg.Token == "" {
		return errNoToken
	}
	lock, err := j.lockKeys(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	applicant := enroll.NewApplicant(j.cfg.Name, j.member)
	applicant.RemoveAfter = cmp.Or(j.cfg.RemoveAfter, j.expiry.removeAfter)
	if err := j.member.Rejoin(ctx, j.cfg.Token, applicant); err != nil {
		return err
	}
	// Log: The servers had removed the ephemeral machine while it was away. It has used its token, and has a new id.
	j.log.Info("joined the cluster again")
	return nil
}
