package node

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestFailures_tableComparesAMachineWithTheOthers(t *testing.T) {
	t.Parallel()
	name := failures.Name{Pool: "img", Function: "resize"}
	var list failureList
	list.Groups = []*failures.Group{{ID: "9f2c41d07ab3", Name: name, Machine: "bad", Count: 17, Open: 16}}
	list.Functions = []failures.FunctionTotals{
		{Name: name, Machines: []failures.MachineTotals{{Machine: "bad", Failed: 17, Ended: 17}, {Machine: "a", Ended: 50}, {Machine: "b", Ended: 5}}},
		{Machines: []failures.MachineTotals{{Machine: "bad", Ended: 9}}},
	}
	if got, want := strings.Join(list.Table().Rows[0][:7], "|"), "9f2c41d07ab3|img/resize|bad|17|16|17 of 17|0 of 55"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFailures_refusesEmptyValuesThatWouldWidenARetry(t *testing.T) {
	t.Parallel()
	for _, arg := range []string{"--machine=", "--until=", "--since=", "--function=img/", "--function=/resize", ""} {
		cmd := new(cobra.Command)
		parse := addFailureFlags(cmd)
		if err := cmd.Flags().Parse([]string{arg}); err != nil {
			t.Fatal(err)
		}
		if q, err := parse(cmd.Flags().Args()); err == nil {
			t.Errorf("%q selects %+v", arg, q)
		}
	}
}

func TestFailures_retryTellsAnUnknownGroupFromOneWithoutRuns(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]failures.Report{
		"no group has the id deadbeef0000": {},
		"but some were not read":           {Doubt: "some were not read"},
		"has no run that you can retry":    {Total: 1},
	} {
		if err := whyNoRetry("deadbeef0000", &r); !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want %q in it", err, want)
		}
	}
}

func TestRuns_tableNamesBothRunsOfARetry(t *testing.T) {
	t.Parallel()
	old, again := identity.New(), identity.New()
	var list runList
	list.Runs = []api.ListedRun{{Run: journal.Run{ID: again, Repeats: old}}, {Run: journal.Run{ID: old}, RetriedAs: again}}
	rows := list.Table().Rows
	for i, want := range []string{"retry of " + journal.Short(old), "retried as " + journal.Short(again)} {
		if got := strings.Join(rows[i], " "); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
