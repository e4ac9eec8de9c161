package runopt_test

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestLostAfter_readsWhatItPrints(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "", "Never": "never", "10s": "10s", "10.5s": "10.5s", "900s": "15m", "1h0m5s": "1h5s", "70m": "1h10m", "6d": "144h",
	} {
		var got, again runopt.LostAfter
		if err := got.Set(text); err != nil || got.String() != want {
			t.Errorf("Set(%q) gives %v, %v; want %s", text, got, err, want)
		}
		if err := again.UnmarshalText([]byte(want)); err != nil || again != got {
			t.Errorf("UnmarshalText(%q) gives %v, %v; want %v", want, again, err, got)
		}
	}
}

func TestLostAfter_refusesOtherTexts(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "0", "0s", "-1ns", "-5m", "9.99s", "6d1s", "60", "forever"} {
		var o runopt.Options
		if err := o.Set("lost-after", text); err == nil {
			t.Errorf("%q gives %v, want an error", text, o.LostAfter)
		}
	}
}

func TestLease_isTheFirstThatIsSet(t *testing.T) {
	t.Parallel()
	const never = runopt.NeverLost
	for _, c := range []struct {
		group                        string
		run, function, machine, want time.Duration
	}{
		{"", 0, 0, 0, 0},
		{"g", 0, 0, 0, runopt.DefaultLostAfter},
		{"g", 0, 0, never, 0},
		{"", 0, 0, 1, 1},
		{"g", 0, 2, 1, 2},
		{"g", 3, never, 1, 3},
		{"g", never, 2, 1, 0},
	} {
		spec := runopt.Options{Group: c.group, LostAfter: c.run}
		if got := spec.Lease(c.function, c.machine); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
