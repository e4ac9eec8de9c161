package cron

import (
	"cmp"
	"slices"
	"time"
)

const (
	maxSpans = 16 // In a Past. Beyond that, the first two become one.
	maxSkew  = 60 // Seconds by which a clock may be behind, and still not make up a second tick after an outage.
)

// A Past has the times at which a schedule must not tick again, in order. It has gaps where ticks were missed. An outage
// looks like a clock that is far ahead, and when such a clock is corrected, the schedule goes on in the gap.
//
// Its methods do not change it. Stores keep it, so its encoding must stay.
type Past []Span

// A Span has the Unix seconds from From to To, with both.
type Span struct{ From, To int64 }

// Next returns the next tick of e. That is due unless it is after now. It is zero if there is none. p must not be empty.
func (p Past) Next(e *Expr, now time.Time) time.Time {
	for len(p) > 1 && p[1].From <= now.Unix() {
		p = p[1:]
	}
	tick := e.Next(time.Unix(p[0].To, 0))
	for _, s := range p[1:] {
		if s.From <= tick.Unix() && tick.Unix() <= s.To {
			tick = e.Next(time.Unix(s.To, 0))
		}
	}
	return tick
}

// Tick returns p after the tick that is due at now. No further one is due then.
func (p Past) Tick(tick, now time.Time) Past {
	used := Span{tick.Unix(), tick.Unix()}
	for _, s := range p {
		if s.To < used.To {
			used.From = s.To
		}
	}
	return p.with(used).Start(now)
}

// Start returns p for a schedule that begins or resumes at now, and makes up no tick.
func (p Past) Start(now time.Time) Past { return p.with(Span{now.Unix() - maxSkew, now.Unix()}) }

// IsAfter reports whether all of p is after now, as when the schedule was added under a clock that was far ahead.
func (p Past) IsAfter(now time.Time) bool { return p[0].From > now.Unix() }

// with returns a copy of p with one more span. It joins spans that overlap, and keeps to maxSpans.
func (p Past) with(added Span) Past {
	all := append(slices.Clone(p), added)
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	merged := all[:1]
	for _, s := range all[1:] {
		if last := &merged[len(merged)-1]; s.From <= last.To {
			last.To = max(last.To, s.To)
		} else {
			merged = append(merged, s)
		}
	}
	if len(merged) > maxSpans {
		merged[1].From = merged[0].From
		return merged[1:]
	}
	return merged
}
