package outcomes

import (
	"cmp"
	"slices"
	"time"
)

const (
	// failingAfter is how many runs of a function must fail in a row.
	failingAfter = 3
	// failingFor is how long after its last failure a function counts as failing. That spans the pause of a nightly job,
	// and ends the alert about a function that nobody runs any more.
	failingFor = 26 * time.Hour
	// failureAge is how long a failure is remembered. It is enough for three runs of a weekly job.
	failureAge = 15 * 24 * time.Hour
	// maxSkew is how far in the future a time may be. A later one is from a wrong clock, and would outrank all others.
	maxSkew = 5 * time.Minute
	// Limit (cluster): Functions whose failures in a row are followed: {}. Those that keep failing come first, and then the
	// latest.
	maxStreaks = 500
)

// A streak has the failures of a function since a success. Times are Unix nanoseconds. Stores keep it, so its fields must
// stay.
type streak struct {
	Function
	Success  int64   `cbor:"3,keyasint,omitempty"`
	Failures []int64 `cbor:"4,keyasint,omitempty"` // The last failingAfter, in order. Copies share the slice.
}

type streaks map[Function]streak

// add notes an end of f. It ignores new functions once there are maxRows.
func (all streaks) add(f Function, at int64, isOK bool) {
	s, isKnown := all[f]
	switch {
	case !isKnown && len(all) >= maxRows:
		return
	case isOK:
		all[f] = streak{Function: f, Success: at}
	default:
		all[f] = s.mergedWith(streak{Function: f, Failures: []int64{at}})
	}
}

// mergedWith returns s with what next adds. It takes a success only if that ends failures, so a function that works causes
// no writes.
func (s streak) mergedWith(next streak) streak {
	if len(s.Failures) > 0 && s.Failures[0] < next.Success {
		s.Success = next.Success
	}
	failures := slices.DeleteFunc(slices.Concat(s.Failures, next.Failures), func(t int64) bool { return t < s.Success })
	slices.Sort(failures)
	failures = slices.Compact(failures)
	return streak{next.Function, s.Success, failures[max(0, len(failures)-failingAfter):]}
}

// current returns s without the times that are too old or in the future.
func (s streak) current(now time.Time) streak {
	isVoid := func(t int64) bool { return t < now.Add(-failureAge).UnixNano() || t > now.Add(maxSkew).UnixNano() }
	if isVoid(s.Success) {
		s.Success = 0
	}
	s.Failures = slices.DeleteFunc(slices.Clone(s.Failures), isVoid)
	return s
}

// latest returns the time of the last end in s, or zero.
func (s streak) latest() int64 {
	if len(s.Failures) == 0 {
		return s.Success
	}
	return s.Failures[len(s.Failures)-1]
}

func (s streak) keepsFailing(now time.Time) bool {
	return len(s.Failures) >= failingAfter && s.latest() > now.Add(-failingFor).UnixNano()
}

// merge returns what the store should have, given what it has and what a registrar has seen. It may be repeated.
func merge(stored []streak, seen streaks, now time.Time) []streak {
	all := make(streaks)
	for _, s := range stored {
		all[s.Function] = s.current(now)
	}
	for f, s := range seen {
		all[f] = all[f].mergedWith(s.current(now))
	}
	var failing, rest []streak
	for _, s := range all {
		if s.keepsFailing(now) {
			failing = append(failing, s)
		} else if s.latest() != 0 {
			rest = append(rest, s)
		}
	}
	latestFirst := func(a, b streak) int {
		return cmp.Or(cmp.Compare(b.latest(), a.latest()), cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Name, b.Name))
	}
	slices.SortFunc(failing, latestFirst)
	slices.SortFunc(rest, latestFirst)
	kept := slices.Concat(failing, rest)
	return kept[:min(len(kept), maxStreaks)]
}
