package cron

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // Small images and Windows have no time zones.
)

func TestNext_followsTheZone(t *testing.T) {
	t.Parallel()
	const layout = "2006-01-02T15:04"
	for _, c := range []struct{ name, text, zone, times string }{ // A time in UTC, and the ticks that follow.
		{"UTC by default", "0 3 * * *", "", "2027-01-01T03:00 2027-01-02T03:00"},
		{"an interval", "@every 20m", "", "2027-01-01T03:07 2027-01-01T03:20 2027-01-01T03:40"},
		{"a skipped hour ticks once", "15,30 2 * * *", "Europe/Berlin", "2027-03-27T12:00 2027-03-28T01:00 2027-03-29T00:15"},
		{"a repeated hour ticks once", "30 2 * * *", "Europe/Berlin", "2027-10-30T12:00 2027-10-31T00:30 2027-11-01T01:30"},
		{"within the repeated hour", "30 2 * * *", "Europe/Berlin", "2027-10-31T01:10 2027-11-01T01:30"},
		{"hourly in spring", "30 * * * *", "Europe/Berlin", "2027-03-28T00:00 2027-03-28T00:30 2027-03-28T01:30"},
		{"hourly in autumn", "@hourly", "Europe/Berlin", "2027-10-31T00:00 2027-10-31T01:00 2027-10-31T02:00"},
		{"a skipped midnight", "@daily", "America/Sao_Paulo", "2018-11-03T12:00 2018-11-04T03:00 2018-11-05T02:00"},
		{"over midnight", "0 23-1 * * *", "", "2027-01-01T12:00 2027-01-01T23:00 2027-01-02T00:00 2027-01-02T01:00 2027-01-02T23:00"},
		{"a step over midnight", "0 21-4/2 * * *", "utc", "2027-01-01T22:00 2027-01-01T23:00 2027-01-02T01:00 2027-01-02T03:00 2027-01-02T21:00"},
		{"seconds in a skipped hour", "*/20 30 2 * * *", "europe/BERLIN", "2027-03-27T12:00 2027-03-28T01:00 2027-03-29T00:30"},
		{"leap days", "0 12 29 2 *", "Europe/Berlin", "2040-01-01T00:00 2040-02-29T11:00 2044-02-29T11:00"},
		{"the end of a leap year", "0 12 * * *", "Europe/Berlin", "2040-12-30T12:00 2040-12-31T11:00 2041-01-01T11:00"},
	} {
		e, err := Parse(c.text, c.zone)
		if err != nil {
			t.Fatal(err)
		}
		times := strings.Fields(c.times)
		at, _ := time.Parse(layout, times[0])
		for _, want := range times[1:] {
			if at = e.Next(at); at.Format(layout) != want {
				t.Errorf("%s: the tick is %v, want %s", c.name, at, want)
			}
		}
	}
}

func TestParse_sundayAlsoEndsTheWeek(t *testing.T) {
	t.Parallel()
	for days, want := range map[string]set{ // The lowest bit is Sunday.
		"7": 1, "7-7": 1, "sun-sun": 1, "*/7": 1, "1,7": 0b11, "5-7": 0b1100001, "Fri-Sun": 0b1100001,
		"0-7": 0b1111111, "1-7/2": 0b101011, "2-7/2": 0b1010100,
		"7/2": 1, "7-0": 1, "1/2": 0b101010, "7-2": 0b111, "FRI-MON": 0b1100011, "Friday-tues/2": 0b100101,
	} {
		e, err := Parse("7 7 7 7 "+days, "")
		if err != nil {
			t.Errorf("%s: %v", days, err)
		} else if e.fields.weekdays != want {
			t.Errorf("%s has the days %07b, want %07b", days, e.fields.weekdays, want)
		}
	}
}

func TestCheck_saysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, zone, overlap, want string }{
		{"", "", "", "empty"},
		{"* * * * * * *", "", "", "5 fields"},
		{"60 * * * * *", "", "", "second"},
		{"0 0 * * L", "", "", "last Friday"},
		{"0 0 * * 1-5#2", "", "", "one day"},
		{"0 0 * * 5#6", "", "", "1 to 5"},
		{"0 L * * *", "", "", "no hour"},
		{"0 0 * * mond4y", "", "", "no day of the week"},
		{"@reboot", "", "", "@hourly"},
		{"61 * * * *", "", "", "maximum"},
		{"0 0 * * 5-8", "", "", "maximum"},
		{"0 0 * * 8-7", "", "", "8-7"},
		{"0 0 * * 5-7/0", "", "", "5-7/0"},
		{"0 0 30 2 *", "", "", "no date"},
		{", * * * *", "", "", "no date"},
		{"0 0 30 2 */2", "", "", "no date"},
		{"*-5 * * * *", "", "", `"*/5"`},
		{"0 1,*-6/2 * * *", "", "", "wildcard"},
		{"0 0 * * ?-fri", "", "", "wildcard"},
		{"TZ=UTC", "", "", "of its own"},
		{"@every 0s", "", "", "whole seconds"},
		{"@every 1500ms", "", "", "whole seconds"},
		{"@daily", "Berlin", "", "unknown time zone"},
		{"@daily", "Local", "", "unknown time zone"},
		{"@daily", "", "allow", "skip, wait or replace"},
	} {
		if err := Check(c.text, c.zone, c.overlap); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Check(%q, %q, %q) = %v, want %q", c.text, c.zone, c.overlap, err, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("*/5 1-3 * jan,oct sun", uint32(1824944400))
	f.Add("*/7 0 22-2/3 L nov-February 5L,mon#2", uint32(0))
	f.Add("@every 1d", uint32(0))
	f.Fuzz(func(t *testing.T, text string, seconds uint32) {
		e, err := Parse(text, "Australia/Lord_Howe")
		if err != nil {
			return
		}
		after := time.Unix(int64(seconds), 0)
		if tick := e.Next(after); !tick.IsZero() && !tick.After(after) {
			t.Errorf("Next(%v) = %v, want a later time", after, tick)
		}
	})
}

func TestPast_repeatsNoTickWithAnyClock(t *testing.T) {
	t.Parallel()
	e, random := &Expr{every: 10 * time.Second}, rand.New(rand.NewPCG(1, 2))
	start := time.Unix(1e9, 0)
	past, seen := Past{}.Start(start), make(map[int64]bool)
	for i := range 5000 {
		now := start.Add(time.Duration(20*i+random.IntN(9000)) * time.Second)
		tick := past.Next(e, now)
		if tick.After(now) {
			continue
		}
		past = past.Tick(tick, now)
		if seen[tick.Unix()] || !past.Next(e, now).After(now) || len(past) > maxSpans {
			t.Fatalf("the tick %v is a repeat, another is due at %v, or %v is too long", tick, now, past)
		}
		seen[tick.Unix()] = true
	}
}

func TestPast_goesOnWhenAClockIsCorrected(t *testing.T) {
	t.Parallel()
	e, now := &Expr{every: 10 * time.Second}, time.Unix(1e9, 0)
	past, wrong := Past{}.Start(now), now.AddDate(1, 0, 0)
	past = past.Tick(past.Next(e, wrong), wrong)
	if got, want := past.Next(e, now), now.Add(20*time.Second); !got.Equal(want) {
		t.Errorf("the next tick is %v, want %v", got, want)
	}
	if got := past.Next(e, wrong.Add(-5*time.Second)); !got.After(wrong) {
		t.Errorf("a clock that is a little behind makes up the tick %v, too", got)
	}
}

func TestNext_isZeroForAStoredExpressionThatNeverMatches(t *testing.T) {
	t.Parallel()
	stored, err := ParseStored("0 0 30 2 *", "Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	if next := stored.Next(time.Unix(0, 0)); !next.IsZero() {
		t.Errorf("the next tick is at %v, want none", next)
	}
}
