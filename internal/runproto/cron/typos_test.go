package cron

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestCheck_saysWhatWasMeant(t *testing.T) {
	t.Parallel()
	for typed, meant := range map[string]string{
		"0 9, 17 * * *":                "0 9,17 * * *",
		"0 9 ,17 * * *":                "0 9,17 * * *",
		"0 9 , 17 * * *":               "0 9,17 * * *",
		"0 9,\t17 * * *":               "0 9,17 * * *",
		"0 9,\u00a017 * * *":           "0 9,17 * * *",
		"0, 30 9 * * *":                "0,30 9 * * *",
		"0 0 1, 15 * *":                "0 0 1,15 * *",
		"0 8 * * 1, 3":                 "0 8 * * 1,3",
		"0 8 * * Mon, Wed, Fri":        "0 8 * * Mon,Wed,Fri",
		"0 0 9, 17 * * *":              "0 0 9,17 * * *",
		"0 9 -17 * * *":                "0 9-17 * * *",
		"0 9- 17 * * *":                "0 9-17 * * *",
		"0 9 * * 1 - 5":                "0 9 * * 1-5",
		"* /5 * * * *":                 "*/5 * * * *",
		"*/ 5 * * * *":                 "*/5 * * * *",
		"0 9 * * 1 #2":                 "0 9 * * 1#2",
		"0 9 * * 5 L":                  "0 9 * * 5L",
		"0 12 * * ? *":                 "0 12 * * *",
		"0/15 * * * ? *":               "0/15 * * * *",
		"0 12 ? * 2 *":                 "0 12 * * mon",
		"0 12 ? * 2-6 *":               "0 12 * * mon-fri",
		"0 12 ? * MON-FRI *":           "0 12 * * MON-FRI",
		"0 12 ? * 3#2 2027-2030":       "0 12 * * tue#2",
		"0 9 * * 1 2027":               "0 9 * * 1",
		"0 15 10 ? * 6L *":             "0 15 10 * * friL",
		"0 15 10 * * ? 2027":           "0 15 10 * * *",
		"cron(0 12 ? * 2-6 *)":         "0 12 * * mon-fri",
		"0 9 * * mon-fri *":            "0 9 * * mon-fri",
		"0 9 * * mon wed fri":          "0 9 * * mon,wed,fri",
		"CRON_TZ=Asia/Tokyo 0 9 * * *": "0 9 * * *",
		"0 0 9 * * mon fri":            "0 0 9 * * mon,fri",
		"TZ=UTC @daily":                "@daily",
		"0 9 * * mon root":             "0 9 * * mon",
		"0 9 * * * root":               "0 9 * * *",
		"0 9 * * * /usr/bin/backup -a": "0 9 * * *",
		"0 9 * * 1 A=b backup":         "0 9 * * 1",
		"0 9 * * * # each morning":     "0 9 * * *",
		"0 0 9 * * * backup":           "0 0 9 * * *",
		"@daily root backup":           "@daily",
	} {
		err := Check(typed, "", "")
		if err == nil || !strings.HasSuffix(strings.ReplaceAll(err.Error(), "?", "*"), " "+strconv.Quote(meant)) {
			t.Errorf("Check(%q) = %v, want the advice %q", typed, err, meant)
		}
	}
}

func TestCheck_refusesWithoutAGuess(t *testing.T) {
	t.Parallel()
	for _, typed := range []string{"", "0 9, * * * *", "*- 5 * * * *", "0 0 ? * * ?", "0 0 25 * * *", "0 0 12 ? * L", "H 9 * * *", "Mon..Fri *-*-* 09:00"} {
		if err := Check(typed, "", ""); err == nil || !strings.Contains(err.Error(), "give one like") {
			t.Errorf("Check(%q) = %v, want an error with examples", typed, err)
		}
	}
}

func TestCheck_acceptsValidLines(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"*/10 * * * * *", "0 0 12 * * ?", "0 0 12 ? * MON-FRI", "0 0 12 ? * *", "0,30 0 9,17 1,L * 5L,1#2", "0 9 * * * *", "0 0 22-2 * * fri-mon",
		" 0  9,17\t* * *\n", "5/15 * ? * *", "0 ? * ? *", "0 9,17, * * *", "0 9,,17 * * *", "@every 90s",
		",0 0 9 * * *", "0 0 9,,17 * * *", "0 0 9 * * 1,", "? ? 9 * * *", // These are sloppy, but no field has shifted.
	} {
		if err := Check(text, "", ""); err != nil {
			t.Error(err)
		}
	}
}

// A space that falls next to any sign of a line either is refused, or changes nothing.
func TestCheck_letsNoSpaceAtASignShiftTheFields(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"1,2 3,4 5,6 1,2 3,4", "1-2 3-4 5-6 1-2 3-4", "*/2 1/2 1-5/2 */3 1/2", "1 2 3,L 4 5#2", "1 2 3 4 1L,5L"} {
		meant, err := Parse(line, "")
		if err != nil {
			t.Fatal(err)
		}
		for i := range len(line) {
			typed := line[:i] + " " + line[i:]
			if e, err := Parse(typed, ""); err == nil && e.fields != meant.fields {
				t.Errorf("%q is accepted, and differs from %q", typed, line)
			}
		}
	}
}

func TestCheckLenient_acceptsWhatAReleaseHasAccepted(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"0 9, 17 * * *": true, "0 12 * * ? *": true, "*-5 * * * *": true, "0 0 30 2 */2": true,
		"0 *-5 * * * *": false, "0 0 30 2 *": false, "0 0, 0 30 2 *": false, "0 9 -17 * * *": false, "0 9 * * * 2027": false,
	} {
		if err := CheckLenient(text, "", ""); (err == nil) != want || Typo(text) == nil {
			t.Errorf("CheckLenient(%q) = %v, and Typo = %v; want a typo, and it accepted: %v", text, err, Typo(text), want)
		}
	}
}

func TestParseStored_losesNoTickOfAnyRelease(t *testing.T) {
	t.Parallel()
	friday := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"0 9, 17 * * *": "Fri 17:09:00", "0 12 * * ? *": "Fri 00:12:00", "0 3 1-7 * */7": "Fri 03:00:00", "0 3 2,* * mon": "Fri 03:00:00",
	} {
		stored, err := ParseStored(text, "")
		if err != nil {
			t.Fatal(err)
		}
		e := stored.Expr
		if stored.Refusal == nil {
			e = stored.Widest
		}
		if got := e.Next(friday).Format("Mon 15:04:05"); got != want {
			t.Errorf("%q ticks on %s, want %s", text, got, want)
		}
	}
}
