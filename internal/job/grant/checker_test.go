package grant

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// files is a source with the standings at one registrar, at the others and at the gateway. Those that are unsure are away.
type files struct{ one, others, gateway keys.Standing }

func (f files) askRegistrar(context.Context, question) keys.Standing     { return slowIfAway(f.one) }
func (f files) askAllRegistrars(context.Context, question) keys.Standing { return f.others }
func (f files) askGateway(context.Context, identity.UUID, question) keys.Standing {
	return slowIfAway(f.gateway)
}

func slowIfAway(s keys.Standing) keys.Standing {
	if s == keys.Unsure {
		time.Sleep(askTimeout)
	}
	return s
}

func TestChecker_endsAnOriginOnlyWithItsToken(t *testing.T) {
	t.Parallel()
	const valid, missing = keys.Valid, keys.Missing
	listed, unlisted := Origin{IsListed: true}, Origin{Gateway: identity.New()}
	expiring := listed
	expiring.Expires = time.Date(2000, 1, 1, 0, 1, 30, 0, time.UTC).Unix() // Between the first step and the second.
	for name, tt := range map[string]struct {
		origin Origin
		steps  []files
		want   error // In the last step.
	}{
		"revoked before its first use": {listed, []files{{one: missing}}, errRevoked},
		"revoked, and then no answer":  {listed, []files{{one: missing}, {}}, errRevoked},
		"restored":                     {listed, []files{{one: missing}, {one: valid}}, nil},
		"one registrar is behind":      {listed, []files{{one: missing, others: valid}}, nil},
		"the other one is back":        {listed, []files{{one: missing}, {one: missing, others: valid}}, nil},
		"one clock is ahead":           {listed, []files{{one: keys.Expired, others: valid}}, nil},
		"revoked long after an outage": {listed, []files{{}, {one: missing}}, errRevoked},
		"never an answer":              {listed, []files{{}, {}}, nil},
		"expired":                      {listed, []files{{one: keys.Expired}}, errExpired},
		"expired without an answer":    {expiring, []files{{one: valid}, {}}, errExpired},
		"extended":                     {expiring, []files{{one: valid}, {one: valid}, {}}, nil},
		"only its gateway has it":      {unlisted, []files{{one: missing, gateway: valid}, {one: missing}}, nil},
		"revoked at its gateway":       {unlisted, []files{{one: missing, gateway: missing}}, errRevoked},
		"listed later, then revoked":   {unlisted, []files{{one: valid}, {one: missing}}, errRevoked},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := NewChecker()
				defer c.Close()
				origin, _ := parseOrigin(tt.origin.text())
				var err error
				for _, step := range tt.steps {
					time.Sleep(time.Minute)
					err = c.check(t.Context(), step, origin).err()
				}
				if err != tt.want {
					t.Errorf("got %v, want %v", err, tt.want)
				}
			})
		})
	}
}

func TestChecker_seldomMakesARequestWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, origin := NewChecker(), Origin{IsListed: true}
		defer c.Close()
		c.check(t.Context(), files{one: keys.Valid}, origin)
		for _, pause := range []time.Duration{freshTime, 2 * staleTime} { // The answer is recent, and then the outage is known.
			time.Sleep(pause)
			began := time.Now()
			if err := c.check(t.Context(), files{}, origin).err(); err != nil || time.Since(began) > 0 {
				t.Errorf("after %v, a request waits for %v, and gets %v", pause, time.Since(began), err)
			}
		}
	})
}
