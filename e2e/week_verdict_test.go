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
		nothing = ""
	)
	for _, c := range []struct{ lines, output, want string }{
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
		{"58 cut go1; " + weekStop(1), "", "has lost nothing"},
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
