package enroll

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// An ephemeral machine expires when it has been gone for a while. That only tidies up, and is no defense against the
// machine. So the ledger can forget it, once no server is left that would bring it back.

const (
	// DefaultRemoveAfter is how long an ephemeral machine may be gone, unless another time is set.
	// Limit (cluster): Absence of an ephemeral machine: {}. It is removed once its runs have ended. Setting: `--remove-after`.
	DefaultRemoveAfter = 10 * time.Minute
	// Limit (runs): Lease of a run on an ephemeral machine: {}, or its `--remove-after` if that is shorter.
	// `--lost-after` changes it.
	ephemeralLease = 5 * time.Minute
	// Limit (cluster): Time for which servers keep an expired machine for a server that is away: {}. If that returns
	// later, the machine is valid until it expires again.
	keepUntold = 7 * 24 * time.Hour

	minRemoveAfter = 10 * time.Second // No lease may be shorter.
	maxRemoveAfter = 365 * 24 * time.Hour
)

// byExpiry is the author of an expiry. No token has such a name.
const byExpiry = "the servers"

var errRemoveAfter = errors.New("want a duration from 10s to 365d, such as 10m")

// ParseRemoveAfter parses how long an ephemeral machine may be gone.
func ParseRemoveAfter(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || !isRemoveAfter(d) {
		return 0, errRemoveAfter
	}
	return d, nil
}

func isRemoveAfter(d time.Duration) bool { return d >= minRemoveAfter && d <= maxRemoveAfter }

// Lease returns the default lease of the machine's runs, or zero if they have none.
func (p Policy) Lease() time.Duration { return min(p.RemoveAfter, ephemeralLease) }

// IsExpiry reports whether an ephemeral machine was removed because it had gone, and not by an operator.
func (r Removal) IsExpiry() bool { return r.By == byExpiry }

// removeAfterFor returns the [Policy].RemoveAfter of an applicant. Its token, which may be nil, takes precedence.
func removeAfterFor(a Applicant, token *Token) (time.Duration, error) {
	switch {
	case a.RemoveAfter != 0 && !isRemoveAfter(a.RemoveAfter):
		return 0, webcore.Problemf(http.StatusBadRequest, "invalid", "remove_after: %v", errRemoveAfter)
	case token == nil:
		return a.RemoveAfter, nil
	}
	return cmp.Or(token.RemoveAfter, a.RemoveAfter), nil
}

// markEphemeral makes the machines ephemeral whose join tokens are. A stored machine may lack the mark.
func markEphemeral(all []Machine, tokens map[string]Token) {
	byToken := make(map[string]time.Duration)
	for _, t := range tokens {
		byToken[t.ID()] = t.RemoveAfter
	}
	for i, m := range all {
		all[i].RemoveAfter = cmp.Or(m.RemoveAfter, byToken[m.Token])
	}
}

// tidyEphemeral drops the machines that may be forgotten, except those in untold, which wait for [State.ForgetExpired].
// It modifies all.
func tidyEphemeral(all, untold []Machine, now time.Time) []Machine {
	return slices.DeleteFunc(all, func(m Machine) bool {
		if findMachine(untold, m.Hash) != nil {
			return m.MayBeForgotten(now.Add(-keepUntold))
		}
		return m.MayBeForgotten(now)
	})
}

// MayBeForgotten reports whether m expired a further RemoveAfter ago.
func (m *Machine) MayBeForgotten(now time.Time) bool {
	return m.Removal.IsExpiry() && now.Sub(m.Removal.At) > m.RemoveAfter
}

// ForgetExpired drops the machines that may be forgotten. It first tells all servers, and drops none if that fails.
func (s *State) ForgetExpired(ctx context.Context) error {
	told, err := s.Ledger()
	if err != nil || len(told.Others("")) <= 1 { // The only server has just dropped them.
		return err
	}
	if err := s.Tell(ctx); err != nil {
		return err
	}
	_, err = s.update(func(l *Ledger) error {
		l.Machines = slices.DeleteFunc(l.Machines, func(m Machine) bool {
			sent := findMachine(told.Machines, m.Hash)
			return sent != nil && sent.IsRemoved() && m.MayBeForgotten(time.Now())
		})
		return nil
	})
	return err
}

// Expire removes ephemeral machines that have gone.
func (s *State) Expire(gone []*Machine) error {
	r := Removal{At: time.Now().UTC().Truncate(time.Second), By: byExpiry, Reason: "it is ephemeral, and was gone for too long"}
	_, err := s.update(func(l *Ledger) error {
		clones := indexClones(l.Machines)
		for _, m := range gone {
			if len(clones[m.Hash]) == 0 { // One may just have joined, and would be removed with it.
				l.remove(m.Hash, r)
			}
		}
		return nil
	})
	return err
}

// BecomeEphemeral asks the servers to make a machine ephemeral that has joined before.
func (m *Member) BecomeEphemeral(ctx context.Context, removeAfter time.Duration) error {
	password, err := m.password()
	if err != nil {
		return err
	}
	if _, err := m.enrollAtAny(ctx, member, password, Applicant{RemoveAfter: removeAfter}); err != nil {
		return err
	}
	if err := m.Refresh(ctx); err != nil || m.standing.RemoveAfter > 0 {
		return err
	}
	return errors.New("the server that has answered has not heard of the change yet; try again")
}

// Rejoin uses a token to replace the key of a machine that has expired. Its running nodes connect with the new one. No
// other process may change the keys meanwhile.
func (m *Member) Rejoin(ctx context.Context, token string, a Applicant) error {
	g, err := m.enrollAtAny(ctx, Join, token, a)
	if err != nil {
		return err
	}
	m.standing = g.Standing
	return writeFile(m.dir, keys.Node, []byte(g.NodeKey))
}

// enrollAtAny returns the grant of the first server that gives one. A refusal says more than that a server is away, so it
// is preferred as the error.
func (m *Member) enrollAtAny(ctx context.Context, kind Kind, secret string, a Applicant) (_ *Grant, failure error) {
	usable, _ := m.usable()
	for _, i := range usable {
		c := m.clientOf(i)
		c.Applicant = a
		g, err := c.Enroll(ctx, kind, secret)
		if err == nil {
			return g, nil
		}
		if failure == nil || errors.Is(failure, ErrUnreachable) {
			failure = err
		}
	}
	return nil, failure
}
