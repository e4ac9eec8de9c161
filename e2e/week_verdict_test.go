//go:build linux

package e2e_test

import (
	"fmt"
	"strings"
	"testing"
)

// weekStop is an orderly stop of the copy go1 from the second 50 to 60, with an exit code.
func weekStop(code int) string {
	return fmt.Sprintf("50 stop go1; 50 stopping go1; 59 cleanup go1; 60 code go1 - 0 %d; 60 exit go1", code)
}

func TestWeekVerdict_findsEachFault(t *testing.T) {
	t.Parallel()
	const (
		cart    = "1 open go1 cart:a 1; 2 confirmed go2 cart:a 1 7; "
		draft   = "1 open go1 draft:a 1; 2 confirmed go2 draft:a 1 7; "
		due     = "1 due go1 cart:a 10000 7; "
		alarm   = "0 ready go1; 1 open go1 alarm:a 1; 2 published go2 clock 1 1; 3 published go2 clock 1 2; 4 published go2 clock 1 3; "
		letter  = "1 open go1 clock 1; 49 sent go1 desk 1 7; 51 close go1 clock 1; "
		asleep  = "1 open go1 clock 1; 2 pause go1; "
		copies  = "0 stateless -; 0 ready go1; 0 ready go2; "
		mail    = "1 asked - plain 0 7; 2 begin go1 r 0 7; "
		charge  = "1 asked - once 0 7; 2 begin go1 r 0 7; "
		retried = "1 asked - retried 0 7; 2 begin go1 r 0 7; "
		deaf    = mail + "3 deaf go1 r; 4 behind r s; "
		nothing = ""
	)
	for _, c := range []struct{ lines, output, want string }{
		{mail + "3 overlap go2 r", "", "overlaps"},
		{mail + "3 canceled go1 r; 4 stopped - r", "", nothing},
		{mail + "3 stopped - r; 4 canceled go1 r", "", "after its Stop"},
		{retried + "3 error go1 r; 4 stopped - r; 5 begin go2 r", "", "after its Stop"},
		{mail + "3 done go1 r; 4 waited - r", "", nothing},
		{mail + "3 waited - r; 4 done go1 r", "", "Wait has returned"},
		{deaf + "9 done go1 r; 10 begin go2 s", "", nothing},
		{deaf + "6 begin go2 s; 9 done go1 r", "", "beside the handler"},
		{mail + "3 isolated - r; 13 gone - r; 30 begin go2 r", "", nothing},
		{mail + "3 isolated - r; 19 gone - r", "", "outlived its lease"},
		{strings.Repeat(mail+"2 snooze go1 r; ", weekJobsAtOnce) + mail + "3 ready go2", "", nothing},
		{strings.Repeat(mail, weekJobsAtOnce+1) + "3 crash go1", "", "above its limit"},

		{retried + "3 error go1 r; 4 begin go2 r", "", nothing},
		{mail + "3 error go1 r; 4 begin go2 r", "", "without a cause"},
		{mail + "3 crash go1; 4 begin go2 r", "", nothing},
		{mail + "3 crash go2; 4 begin go3 r", "", "without a cause"},
		{mail + "3 done go1 r; 4 crash go1; 20 begin go2 r", "", nothing},
		{mail + "3 done go1 r; 9 crash go1; 20 begin go2 r", "", "without a cause"},
		{copies + "0 no-db go1; " + mail + "3 done go1 r; 9 crash go1; 60 begin go2 r", "", nothing},
		{mail + "3 stop go1; 4 canceled go1 r; 5 begin go2 r", "", nothing},
		{mail + "3 stop go1; 4 done go1 r; 5 begin go2 r", "", "without a cause"},
		{mail + "3 canceled go1 r; 4 stop go1; 5 begin go2 r", "", "without a cause"},
		{mail + "3 panic - r; 4 canceled go1 r; 5 begin go2 r", "", nothing},
		{mail + "3 unanswered go1 r; 4 begin go2 r", "", nothing},
		{charge + "3 snooze go1 r; 4 begin go2 r", "", nothing},
		{charge + "3 crash go1; 4 begin go2 r", "", "in spite of at_most_once"},

		{mail + "3 done go1 r; 9 outcome ok r", "", nothing},
		{mail + "3 canceled go1 r; 9 outcome ok r", "", "neither done"},
		{mail + "3 error go1 r; 9 outcome error r", "", nothing},
		{mail + "3 misread go1 r; 9 outcome error r", "", "neither done"},
		{retried + "3 error go1 r; 4 stopped - r; 9 outcome error r; 9 named - r", "", nothing},
		{retried + "3 error go1 r; 4 stopped - r; 9 outcome error r", "", "neither done"},
		{mail + "3 crash go1; 9 outcome lost r", "", "neither done"},
		{mail + "3 stop go1; 4 canceled go1 r; 9 outcome canceled r", "", "neither done"},
		{mail + "3 panic - r; 4 canceled go1 r; 9 outcome canceled r", "", "neither done"},
		{mail + "3 unanswered go1 r; 9 outcome error r", "", "neither done"},
		{charge + "3 crash go1; 9 outcome lost r", "", nothing},
		{charge + "3 crash go2; 9 outcome lost r", "", "neither done"},
		{charge + "3 done go1 r; 9 crash go1; 20 outcome lost r", "", "neither done"},
		{"1 asked - once 0 7; 2 stop go1; 9 outcome canceled r 0 7", "", "neither done"},
		{"1 asked - plain 0 7; 2 unconfirmed - r 0 7; 9 outcome absent r 0 7", "", nothing},
		{mail + "2 unconfirmed - r 0 7; 9 outcome absent r 0 7", "", "neither done"},
		{mail + "3 refused - - 0 7", "", "was refused"},

		{"6 failed - go 1000; 9 served - go 8000; 12 served - go 11000", "", nothing},
		{"6 failed - go 1000; 12 failed - go 7000", "", "served no request"},
		{"20 served - web 1000; 5 served - go 4000", "", "served no request"},
		{"3 pause go1; 6 failed - go 1000; 12 failed - go 7000; 13 resume go1", "", nothing},
		{"1 memory go1 - 0 100", "", nothing},
		{"1 memory go1 - 0 600", "", "600 MiB"},

		{cart + "3 crash go1", "", nothing},
		{cart + "3 stop server1; 13 close go1 cart:a 1; 20 ready server2", "", nothing},
		{copies + cart + "3 stop database; 13 close go1 cart:a 1; 20 ready database", "", nothing},
		{cart + "3 stop database; 13 close go1 cart:a 1; 20 ready database", "", "lost the write"},
		{copies + cart + "3 no-db go1; 13 close go1 cart:a 1", "", "lost the write"},
		{cart + "3 stop go2; 13 close go1 cart:a 1", "", "lost the write"},
		{cart + "3 saved go1 cart:a 1; 4 crash go1", "", "lost the write"},
		{"1 open go1 account:a 1; 2 confirmed go2 account:a 1 7; 3 crash go1", "", "lost the write"},

		{due + "15 reminded go1 cart:a 1 7", "", nothing},
		{due + "12 pause go1; 19 resume go1; 20 reminded go1 cart:a 1 7", "", nothing},
		{due + "16 reminded go1 cart:a 1 7", "", "late"},
		{due + "16 pause go1; 19 resume go1; 20 reminded go1 cart:a 1 7", "", "late"},
		{due + "9 reminded go1 cart:a 1 7", "", "early"},
		{due + "9 crash go1", "", "never begun"},
		{copies + due + "9 crash go2; 33 reminded go1 cart:a 1 7", "", nothing},
		{copies + "0 crash go2; 1 due go1 cart:a 20000 7; 26 reminded go1 cart:a 1 7", "", "late"},

		{alarm + "5 heard go1 alarm:a 1 2; 5 heard go1 alarm:a 1 3; 30 ready go2", "", nothing},
		{alarm + "5 lagged go1 alarm:a 1; 5 heard go1 alarm:a 1 3", "", nothing},
		{alarm + "5 heard go1 alarm:a 1 3", "", "in silence"},
		{alarm + "5 heard go1 alarm:a 1 2; 5 heard go1 alarm:a 1 2", "", "heard 2 after 2"},
		{alarm + "5 heard go1 alarm:a 1 2; 30 ready go2", "", "has not heard 3"},
		{alarm + "5 close go1 alarm:a 1", "", "has ended although"},
		{"0 ready go2; 1 open go1 alarm:a 1; 2 stop go1; 3 close go1 alarm:a 1; 9 open go2 alarm:a 2", "", "has no successor"},
		{"1 open go1 alarm:a 1; 2 stop go1; 32 close go1 alarm:a 1", "", "held the drain"},

		{"1 open go1 clock 1; 2 crash go1; 3 open go2 clock 2", "", nothing},
		{"1 open go1 clock 1; 2 open go2 clock 2; 3 close go1 clock 1", "", "overlaps"},
		{"1 open go1 clock 2; 2 close go1 clock 2; 3 open go2 clock 1", "", "no higher fence"},
		{"1 open go1 cart:a 1; 2 saved go1 cart:a 1; 2 open go2 cart:a 2", "", nothing},
		{"1 open go1 cart:a 1; 2 close go1 cart:a 1; 2 open go2 cart:a 2; 3 saved go1 cart:a 1", "", "overlaps"},
		{"1 open go1 cart:a 1; 2 open go2 cart:a 2; 5 close go1 cart:a 1", "", "overlaps"},
		{"1 open go1 cart:a 2; 2 close go1 cart:a 2; 3 open go2 cart:a 1", "", "no higher fence"},
		{asleep + "15 open go2 clock 2; 17 resume go1; 17 close go1 clock 1", "", nothing},
		{asleep + "15 open go2 clock 2; 17 resume go1; 19 close go1 clock 1", "", "overlaps"},
		{asleep + "5 open go2 clock 2; 17 resume go1; 17 close go1 clock 1", "", "overlaps"},
		{"1 open go1 clock 1; 2 apart go1; 15 open go2 clock 2; 16 close go1 clock 1; 17 healed go1", "", "overlaps"},
		{letter + "52 handled go1 desk 1 7; " + weekStop(0), "", nothing},
		{letter + "52 handled go1 desk 1 7; 53 handled go1 desk 1 7", "", "twice"},
		{letter + weekStop(1), "error: a message failed", "was dropped"},

		{weekStop(1), "", "has lost nothing"},
		{draft + "40 unsaved go1 draft:a 1; " + weekStop(0), "", nothing},
		{draft + "40 unsaved go1 draft:a 1; " + weekStop(1), "entity:draft:a", "has lost nothing"},
		{draft + "51 unsaved go1 draft:a 1; " + weekStop(1), "entity:draft:a", nothing},
		{draft + "51 unsaved go1 draft:a 1; " + weekStop(1), "entity:draft:ab", "output lacks"},
		{draft + weekStop(0), "", "in spite of a hook"},
		{"49 sent go1 long 0 7; " + weekStop(0), "", "in spite of a message"},
		{"49 upload go1; " + weekStop(0), "", "in spite of work"},
		{mail + "58 canceled go1 r; 61 begin go2 r; " + weekStop(1), "", "has lost nothing"},
		{charge + "58 canceled go1 r; 70 outcome canceled r; " + weekStop(1), "error: the stop has ended r", nothing},
		{charge + "58 canceled go1 r; 70 outcome canceled r; " + weekStop(1), "-", "output lacks"},
		{charge + "58 canceled go1 r; 70 outcome canceled r; " + weekStop(0), "", "in spite of a run"},
		{mail + "58 canceled go1 r; 70 outcome canceled r; 70 named - r; " + weekStop(0), "", nothing},
		{"50 stop python1; 60 code python1 - 0 1", "", "has lost nothing"},
		{"50 stop go1; 60 code go1", "", "cleanup"},
		{weekStop(0) + "; 60 saved go1 cart:a 1", "", "cleanup"},
	} {
		var text strings.Builder
		for line := range strings.SplitSeq(c.lines, "; ") { // Its times are seconds, and it may leave out the last fields.
			fields := strings.Fields(line)
			fields[0] += "000"
			fmt.Fprintln(&text, strings.Join(append(fields, []string{"-", "0", "0"}[len(fields)-3:]...), " "))
		}
		v := newWeekVerdict(readWeekDiary(text.String()))
		v.judge(weekPunctual, func(string) []int { return nil }, func(string) string { return c.output })
		if got := strings.Join(v.faults, "\n"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.lines, got, c.want)
		}
	}
}
