package runopt

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/duration"
)

// Values of [Options.LostAfter].
const (
	// NeverLost asks for no lease, whatever the function, the machine or the group says.
	NeverLost time.Duration = -1
	// DefaultLostAfter is the lease of a run that needs one, unless another is set.
	// Limit (runs): Lease of a run that may start again after a crash, is in a group, or is queued for an entity: {}.
	// `--lost-after` changes it.
	DefaultLostAfter = 15 * time.Minute
	// MinLostAfter is the shortest lease. A shorter one could end while the registrars choose a dispatcher.
	// Limit (runs): Shortest `--lost-after`: {}. A shorter one is refused.
	MinLostAfter = 10 * time.Second
	// MaxLostAfter is the longest lease. It ends before the seventh day, after which every silent run counts as lost.
	// Limit (runs): Longest `--lost-after`: {}. A longer one is refused.
	MaxLostAfter = 6 * 24 * time.Hour
)

const textNever = "never"

var errLostAfter = errors.New("want a duration from 10s to 6d, such as 15m, or never")

// parseLostAfter parses how long a run may go on without contact to a registrar: a duration, or "never", for which it
// returns [NeverLost]. It refuses durations outside the allowed range, including zero, which could mean both "at once"
// and "never".
func parseLostAfter(text string) (time.Duration, error) {
	if strings.EqualFold(text, textNever) {
		return NeverLost, nil
	}
	d, err := duration.Parse(text)
	if err != nil || d <= 0 || CheckLostAfter(d) != nil {
		return 0, errLostAfter
	}
	return d, nil
}

// CheckLostAfter returns an error if d, the time for which a run may go on without contact to a registrar, is too short
// or too long. Zero (not set) and negative values (no limit) are valid.
func CheckLostAfter(d time.Duration) error {
	if d > 0 && (d < MinLostAfter || d > MaxLostAfter) {
		return errLostAfter
	}
	return nil
}

// Lease returns how long a run with o may go on without contact to a registrar, or zero for no limit. The first nonzero
// setting wins: that of o, of its function or pool, or of its machine. A negative one means no limit.
func (o *Options) Lease(function, machine time.Duration) time.Duration {
	d := cmp.Or(o.LostAfter, function, machine)
	// The runs of a group work one at a time, so a silent run without a lease would block the others.
	if d == 0 && o.Group != "" {
		return DefaultLostAfter
	}
	return max(0, d)
}

// LostAfter is a value of [Options.LostAfter] in a flag or a setting. Its text is empty if it is not set.
type LostAfter time.Duration

// String returns "" if l is not set, "never" if it is negative, and otherwise the duration without trailing zero units,
// such as 2h for 2h0m0s.
func (l LostAfter) String() string {
	switch {
	case l == 0:
		return ""
	case l < 0:
		return textNever
	}
	text := strings.Replace(time.Duration(l).String(), "m0s", "m", 1)
	return strings.Replace(text, "h0m", "h", 1)
}

// Set reads text as [Options.Set] does. An empty text unsets l.
func (l *LostAfter) Set(text string) error {
	if text == "" {
		*l = 0
		return nil
	}
	d, err := parseLostAfter(text)
	if err == nil {
		*l = LostAfter(d)
	}
	return err
}

// Type names the value in the help of a flag.
func (*LostAfter) Type() string { return "time" }

// MarshalText encodes l in the format of [LostAfter.String].
func (l LostAfter) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText calls [LostAfter.Set].
func (l *LostAfter) UnmarshalText(text []byte) error { return l.Set(string(text)) }
