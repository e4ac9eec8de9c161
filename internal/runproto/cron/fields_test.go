package cron

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"
)

func TestNext_ticksOnTheDaysOfACrontab(t *testing.T) {
	t.Parallel()
	for text, days := range map[string]string{
		"0 3 1-7 * */7":      "2027-01-03 2027-02-07 2027-03-07",
		"0 3 */2 * mon":      "2027-01-11 2027-01-25 2027-02-01",
		"0 3 1-31/2 * 1":     "2027-01-01 2027-01-03 2027-01-04",
		"0 3 *,10 * mon":     "2027-01-04 2027-01-11",
		"0 3 10,* * mon":     "2027-01-01 2027-01-02",
		"0 3 15,L * *":       "2027-01-15 2027-01-31 2027-02-15 2027-02-28",
		"0 0 3 L feb ?":      "2027-02-28 2028-02-29",
		"0 3 * * 5L":         "2027-01-29 2027-02-26 2027-03-26 2027-04-30",
		"0 3 * * 7L":         "2027-01-31 2027-02-28 2027-03-28 2027-04-25",
		"0 3 * * 5#3":        "2027-01-15 2027-02-19 2027-03-19 2027-04-16",
		"0 3 * * thu#1,friL": "2027-01-07 2027-01-29 2027-02-04",
		"0 3 * feb sun#5":    "2032-02-29 2060-02-29",
		"0 3 * April Monday": "2027-04-05 2027-04-12",
		"0 3 31-1 dec-jan *": "2027-01-01 2027-01-31 2027-12-01",
		"0 3 ? * mon":        "2027-01-04 2027-01-11",
		"0 3 5/15 * *":       "2027-01-05 2027-01-20 2027-02-05",
		"0 3 29 feb */7":     "2032-02-29 2060-02-29 2088-02-29 2128-02-29",
		"0 3 30 feb 1,*":     "2027-02-01 2027-02-02",
		"0 3 13 * */7,5-7":   "2027-02-13 2027-03-13 2027-06-13",
	} {
		e, err := Parse(text, "Europe/Berlin")
		if err != nil {
			t.Fatal(err)
		}
		at := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
		for want := range strings.FieldsSeq(days) {
			if at = e.Next(at); at.Format(time.DateOnly) != want {
				t.Errorf("%q ticks at %v, want %s", text, at, want)
			}
		}
	}
}

// drawField returns a list of ranges within low and high, and the numbers that it stands for.
func drawField(random *rand.Rand, low, high int) (string, map[int]bool) {
	items, numbers := make([]string, 1+random.IntN(2)), make(map[int]bool)
	for i := range items {
		from, to := low, high
		items[i] = "*"
		if random.IntN(3) > 0 {
			from += random.IntN(high - low + 1)
			to = from + random.IntN(high-from+1)
			items[i] = fmt.Sprintf("%d-%d", from, to)
		}
		step := 1
		if random.IntN(2) > 0 {
			step += random.IntN(high)
			items[i] += fmt.Sprintf("/%d", step)
		}
		for n := from; n <= to; n += step {
			numbers[n] = true
		}
	}
	return strings.Join(items, ","), numbers
}

func TestNext_drawnLinesFollowTheRuleForDays(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(5, 6))
	for range 500 {
		dateField, dates := drawField(random, 1, 31)
		weekField, weekdays := drawField(random, 0, 7)
		weekdays[0] = weekdays[0] || weekdays[7]
		text := "0 0 " + dateField + " * " + weekField
		e, err := Parse(text, "")
		if err != nil {
			t.Fatal(err)
		}
		for day := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC); day.Month() < time.May; day = day.AddDate(0, 0, 1) {
			isDate, isWeekday := dates[day.Day()], weekdays[int(day.Weekday())]
			want := isDate || isWeekday
			if dateField[0] == '*' || weekField[0] == '*' {
				want = isDate && isWeekday
			}
			if got := e.Next(day.Add(-time.Second)).Equal(day); got != want {
				t.Fatalf("%q ticks on %v: %v, want %v", text, day, got, want)
			}
		}
	}
}

func TestParseStored_reportsOnlyChangedDays(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"0 3 1-7 * */7": true, "0 3 */2 * */2": true, "0 3 1,* * mon": true,
		"0 3 */2 * *": false, "0 3 1-7 * 0": false, "0 3 1,* * 0-6": false, "@weekly": false, "@every 1h": false,
	} {
		stored, err := ParseStored(text, "")
		if err != nil || stored.Refusal != nil || (stored.Change != "") != want {
			t.Errorf("ParseStored(%q) = %+v, %v; want a change: %v", text, stored, err, want)
		}
	}
}

func TestParseStored_agreesWithTheLibraryOfRelease050(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(7, 8))
	texts := []string{
		"@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly",
		"+5,,07, 3/5 ? JAN-mar/2 1/2", "*-5 ?-x/2 */2 * mon", "*/90 0 , * sat", "0 0 */1 * fri",
	}
	for i := range 600 {
		var parts []string
		for _, u := range []unit{secondUnit, minuteUnit, hourUnit, dateUnit, monthUnit, weekdayUnit} {
			field, _ := drawField(random, u.low, u.high)
			parts = append(parts, field)
		}
		if i%2 == 0 {
			parts[5] = "*" // Six fields have never had the library's rule for days.
		}
		texts = append(texts, strings.Join(parts[i%2:], " "))
	}
	parser := cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)
	for _, text := range texts {
		theirs, theirErr := parser.Parse("TZ=UTC " + text)
		ours, err := ParseStored(text, "")
		if err != nil || theirErr != nil {
			t.Fatalf("%q: %v; the library says %v", text, err, theirErr)
		}
		for range 10 {
			at := time.Unix(random.Int64N(2e9), random.Int64N(1e9)).UTC()
			// The library gives up after five years.
			if got, want := ours.Next(at), theirs.Next(at); !got.Equal(want) && ours.Change == "" && !want.IsZero() {
				t.Fatalf("after %v, %q ticks at %v, want %v", at, text, got, want)
			}
		}
	}
}
