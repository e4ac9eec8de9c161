package runs

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatStart_endsOnlyWhenTheOutcomeIsKnown(t *testing.T) {
	t.Parallel()
	const timeout = 2*RepeatFor + time.Second/2
	for name, c := range map[string]struct {
		results []TryResult // The last one is repeated.
		want    string      // The try whose error is returned.
		takes   time.Duration
	}{
		"a first refusal":          {[]TryResult{TryRefused}, "try 1", 0},
		"a late answer":            {[]TryResult{TryUnconfirmed, TryRefused, TryFinal}, "try 3", 2 * time.Second},
		"refusals after no answer": {[]TryResult{TryUnconfirmed, TryRefused}, "try 1", RepeatFor + time.Second},
		"never an answer":          {[]TryResult{TryUnconfirmed}, "try 1", RepeatFor + time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), timeout)
			defer stop()
			begun, tries := time.Now(), 0
			err := RepeatStart(ctx, time.Second, func() (TryResult, error) {
				tries++
				return c.results[min(tries, len(c.results))-1], fmt.Errorf("try %d", tries)
			})
			if took := time.Since(begun); err.Error() != c.want || took != c.takes {
				t.Errorf("%s: got %v after %v, want %s after %v", name, err, took, c.want, c.takes)
			}
		})
	}
}
