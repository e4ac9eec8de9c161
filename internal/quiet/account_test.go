package quiet

import (
	"math/rand/v2"
	"testing"
	"time"
)

const µs = time.Microsecond

func TestAccount_seatsOnlyBriefFrequentWorkOfOne(t *testing.T) {
	for name, c := range map[string]struct {
		wait, turn time.Duration
		goroutines int
		sits       bool
	}{
		"calls in a row":      {50 * µs, 20 * µs, 1, true},
		"over a network":      {300 * µs, 20 * µs, 1, true},
		"rare calls":          {2 * time.Millisecond, 20 * µs, 1, false},
		"work that computes":  {50 * µs, time.Millisecond, 1, false},
		"several at one time": {50 * µs, 20 * µs, 2, false},
	} {
		for _, credit := range []time.Duration{-maxDebt, maxCredit} { // Whatever was before.
			a := account{credit: credit}
			var now time.Duration
			for i := range 2000 {
				for range c.goroutines {
					if sits := a.take(now, false); i > 1000 && sits != c.sits {
						t.Fatalf("%s, from a credit of %v: sits in turn %d: %v", name, credit, i, sits)
					}
				}
				now += c.wait
				for range c.goroutines {
					a.pass(now)
				}
				now += c.turn
			}
		}
	}
}

func TestAccount_longTurnsCostNoMoreThanAllTurnsEarn(t *testing.T) {
	const turns = 20_000
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		var a account
		var now, lost time.Duration
		oneIn := 1 + r.IntN(1000)
		for range turns {
			sits := a.take(now, false)
			a.pass(now)
			var beyond time.Duration
			if r.IntN(oneIn) == 0 {
				beyond = time.Duration(r.Int64N(int64(3 * maxDebt)))
			}
			if now += Brief + beyond; sits {
				lost += min(beyond, maxDebt)
			}
		}
		if limit := turns*saving + maxDebt; lost > limit {
			t.Errorf("seed %d: %v lost, want at most %v", seed, lost, limit)
		}
	}
}
