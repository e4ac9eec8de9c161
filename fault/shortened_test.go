package fault

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// finalError is like the error of worker.NoRetry.
type finalError struct{ error }

func (e *finalError) Unwrap() error                  { return e.error }
func (*finalError) RetryHint() (bool, time.Duration) { return true, 0 }
func (*finalError) BlamesCaller()                    {}

// layerError has a text that does not grow with its depth.
type layerError struct{ inner error }

func (*layerError) Error() string   { return "row 0: a layer" }
func (e *layerError) Unwrap() error { return e.inner }

func TestSane_keepsTheBeginningAndTheHintsOfALargeError(t *testing.T) {
	t.Parallel()
	rows := make([]error, maxNodes/2+1)
	var oneByOne error
	chain := ErrBusy
	for i := range rows {
		rows[i] = fmt.Errorf("row %d: %w", i, ErrBusy)
		oneByOne = errors.Join(oneByOne, rows[i])
		chain = &layerError{chain}
	}
	for name, whole := range map[string]error{
		"wide":         &finalError{errors.Join(rows...)},
		"wrapped":      fmt.Errorf("%w", &finalError{errors.Join(rows...)}),
		"one by one":   &finalError{oneByOne},
		"chain":        &finalError{chain},
		"hint at last": errors.Join(errors.Join(rows...), &finalError{ErrClosed}),
	} {
		err := Sane(whole)
		if !errors.As(err, new(*finalError)) || errors.Is(err, ErrMisuse) || Sane(err) != err {
			t.Errorf("%s: Sane returns %.100v", name, err)
		}
		got := remote(t, over(t, whole, actor("a")))
		if !strings.HasPrefix(got.Message, "row 0: ") || !IsBadRequest(got) || !errors.Is(got, ErrBusy) {
			t.Errorf("%s arrives as %.100v", name, got)
		}
		if name == "wide" && len(got.Members)+got.Dropped != len(rows) {
			t.Errorf("%d members and %d dropped ones, of %d", len(got.Members), got.Dropped, len(rows))
		}
	}
}

func TestSane_findsTheOnlyFailureAmongManyCancels(t *testing.T) {
	t.Parallel()
	all := make([]error, maxNodes)
	for i := range all {
		all[i] = context.Canceled
	}
	if _, ok := Cancellation(Sane(errors.Join(all...))); !ok {
		t.Error("many cancels are a failure")
	}
	if _, ok := Cancellation(Sane(errors.Join(append(all, ErrBusy)...))); ok {
		t.Error("a failure after many cancels is a cancel")
	}
}
