package clocks

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/link/finding"
)

// A Report says how the clocks of the registrars compare. The zero value is that of a registrar that is alone.
type Report struct {
	// Compared is how many other clocks were read.
	Compared int
	// Offset is how many seconds this registrar's clock is at least ahead of that of the majority, or behind it if
	// negative. Without a majority, it is the largest difference to another clock.
	Offset float64
	// Problem names the clocks that differ by more than [Limit], or is empty.
	Problem string
	// Odd is the first of those registrars.
	Odd string
}

// Err returns Problem as an error that carries its finding, or nil.
func (r Report) Err() error {
	if r.Problem == "" {
		return nil
	}
	return finding.Finding{Code: finding.Clock, Subject: "registrar " + r.Odd}.Errorf("%s", r.Problem)
}

// A reading is the range in which a clock is ahead of that of this registrar. It is in seconds, because a Duration
// could overflow.
type reading struct {
	name        string
	least, most float64
}

// aheadOf returns how much r is certainly ahead of other. It is negative if r is certainly behind.
func (r reading) aheadOf(other reading) float64 {
	return max(r.least-other.most, 0) + min(r.most-other.least, 0)
}

func (r reading) agreesWith(other reading) bool { return math.Abs(r.aheadOf(other)) <= Limit.Seconds() }

// judge names the clocks that differ from the majority by more than [Limit]. The first reading is that of this
// registrar. Without a majority, no clock can be blamed, so the report advises checking all and gives the largest
// offset.
func judge(readings []reading) Report {
	self, report := readings[0], Report{Compared: len(readings) - 1}
	// The reference is the clock that agrees with most others. Sorted, all registrars choose the same one.
	readings = slices.SortedFunc(slices.Values(readings), func(a, b reading) int { return cmp.Compare(a.name, b.name) })
	var reference reading
	var majority []string
	for _, r := range readings {
		var agreeing []string
		for _, other := range readings {
			if r.agreesWith(other) {
				agreeing = append(agreeing, other.name)
			}
		}
		if len(agreeing) > len(majority) {
			reference, majority = r, agreeing
		}
	}
	advice := "set it right, for example with NTP"
	report.Offset = self.aheadOf(reference)
	if 2*len(majority) <= len(readings) {
		majority, advice = []string{reference.name}, "no majority shows which one is wrong, so check each"
		for _, r := range readings {
			if d := self.aheadOf(r); math.Abs(d) > math.Abs(report.Offset) {
				report.Offset = d
			}
		}
	}
	var odd []string
	for _, r := range readings {
		if !r.agreesWith(reference) {
			report.Odd = cmp.Or(report.Odd, r.name)
			odd = append(odd, fmt.Sprintf("the clock of registrar %s is %s %s", r.name, describe(r.aheadOf(reference)), strings.Join(majority, " and ")))
		}
	}
	if odd != nil {
		report.Problem = strings.Join(odd, ", ") + ": " + advice
	}
	return report
}

// describe returns a difference in words, like "2h0m0s ahead of". It rounds to days from two days on, to tenths of a
// second below ten seconds, and otherwise to seconds.
func describe(seconds float64) string {
	const day = 24 * 60 * 60
	direction := " ahead of"
	if seconds < 0 {
		seconds, direction = -seconds, " behind"
	}
	unit := time.Second
	switch {
	case seconds >= 2*day:
		return fmt.Sprintf("%.0f days%s", seconds/day, direction)
	case seconds < 10:
		unit /= 10
	}
	return time.Duration(seconds*float64(time.Second)).Round(unit).String() + direction
}
