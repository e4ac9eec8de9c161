package cron

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestNext_ticksOnTheDaysOfACrontab(t *testing.T) {
	t.Parallel()
	for text, days := range map[string]string{
		"0 3 1-7 * */7":    "2027-01-03 2027-02-07 2027-03-07",
		"0 3 */2 * mon":    "2027-01-11 2027-01-25 2027-02-01",
		"0 3 1-31/2 * 1":   "2027-01-01 2027-01-03 2027-01-04",
		"0 3 *,10 * mon":   "2027-01-04 2027-01-11",
		"0 3 10,* * mon":   "2027-01-01 2027-01-02",
		"0 3 ? * mon":      "2027-01-04 2027-01-11",
		"0 3 5/15 * *":     "2027-01-05 2027-01-20 2027-02-05",
		"0 3 29 feb */7":   "2032-02-29 2060-02-29 2088-02-29 2128-02-29",
		"0 3 30 feb 1,*":   "2027-02-01 2027-02-02",
		"0 3 13 * */7,5-7": "2027-02-13 2027-03-13 2027-06-13",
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
