package batch

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// A tableCase has a list in which " / " ends a row, and what the template {1} makes of it.
type tableCase struct {
	format     Format
	list, want string
}

func (tt tableCase) outcome() string {
	return outcome(program(tt.format, "{1}"), strings.ReplaceAll(tt.list, " / ", "\n")+"\n")
}

func TestReadList_leavesOutTitlesUnitsAndTotals(t *testing.T) {
	t.Parallel()
	const totals, units = "is left out, like any other row of totals", "is left out, like any other row of units"
	for _, tt := range []tableCase{
		{asCSV, "Été 2026,, / ,, / a,x,1 / b,y,2", "line 1, …title"},
		{asCSV, "Report;; / by Zoë;; / ;; / a;x;y / b;y;z", "line 1, …title"},
		{withHeader, "f,w,h / ,(kg),[m] / a,1,2 / b,3,4", "line 2, …" + units},
		{withHeader, "f,w,h / ,-,- / a,1,2 / b,3,4", "line 2, …" + units},
		{withHeader, "f,n / a,640 / b,801 / Total,1441", "line 4, …" + totals},
		{asCSV, "a,x,1 / b,y,2 / ,, / TOTAL:,,3", "line 4, …" + totals},
		{withHeader, "f;€ / a;1.200,50 € / b;-0,25 € / Summe;1.200,25 €", "line 4, …" + totals},
		{asCSV, `a,"$1,200.33",4 / b,(0.33),6 / Grand Total,"$1,200.01",5`, "line 3, …" + totals},
		{asCSV, "a,125 / East Total,125 / b,317 / West Total,317 / 合计,442", "line 2, …" + totals},
		{atCommas, "a,x,1 / b,y,2 / Total,,3", "line 3, …" + totals},
	} {
		if got := tt.outcome(); !matches(got, "warning: "+tt.want+"; to run it, add --all-rows\n-- a\n-- b") {
			t.Errorf("%s:\n%s\nwant %s", tt.list, got, tt.want)
		}
		checkAllRows(t, tt)
	}
}

func TestReadList_refusesARowThatMayBeNoJob(t *testing.T) {
	t.Parallel()
	for _, tt := range []tableCase{
		{asCSV, "a, / , / b,1 / c,2", "line 1, …a title"},
		{asCSV, "a,, /  / b,x,1 / c,y,2", "line 1, …a title"},
		{asCSV, "Report,, / a,x,1 / b,y,2 / c,z,4", "line 1, …a title"},
		{withHeader, "f,n / a,1 / b,2 / , / Source: Zoë,", "line 5, …a note"},
		{withHeader, "f,n / ,px / a,1 / b,2", "line 2, …units"},
		{withHeader, "t,x / s,m / 0,1 / 1,4", "line 2, …units"},
		{withHeader, "f,w,h / name,kg,m / text,real,real / a,1,2 / b,3,4", "line 2, …units"},
		{asCSV, "f,w,h / a,1,2 / b,3,4", "line 1, …names…add --header"},
		{asCSV, "Shell,100 / BP,200 / Total,300", "line 3, …the sum"},
		{asCSV, "Shell,UK,125 / BP,UK,250 / Total,FR,375", "line 3, …the sum"},
		{withHeader, "op,size / mean,1024 / sum,1024", "line 3, …the sum"},
		{withHeader, "op,size / mean,1024 / sum,1024 / max,", "line 3, …the sum"},
		{withHeader, "op,by,size / mean,x,1024 / sum,,1024", "line 3, …the sum"},
		{asCSV, "a,1,0 / b,2,1024 / sum,3,1024", "line 3, …the sum"},
		{asCSV, "a,1000 / b,1024 / Total,2025", "line 3, …the sum"},
		{asCSV, "a;1.000 € / b;1.024 € / Summe;2.025 €", "line 3, …the sum"},
		{asCSV, "a,1 / b,2 / ,3", "line 3, …the sum"},
		{asCSV, "a,x,125 / b,y,250 / Összesen,,375", "line 3, …the sum"},
		{asCSV, "a,x,1 / b,y,2 / Total,,70", "line 3, …lacks a cell"},
	} {
		if got := tt.outcome(); !matches(got, "error: "+tt.want+"…"+hintAllRows) {
			t.Errorf("%s:\n%s\nwant %s", tt.list, got, tt.want)
		}
		checkAllRows(t, tt)
	}
}

func TestReadList_takesOddRowsOfDataForJobs(t *testing.T) {
	t.Parallel()
	for _, tt := range []tableCase{
		{format: withHeader, list: "firm,staff / Shell,103 / BP,87 / Total,102"},
		{format: asCSV, list: "Shell,UK,1,x / BP,UK,2,y / Total,FR,9,"},
		{format: asCSV, list: "Alien,Scott,1979 / Brazil,Gilliam,1985 / Total Recall,,1990"},
		{format: withHeader, list: "reduce,batch,lr / mean,128,0.1 / sum,128,0.01"},
		{format: withHeader, list: "name,year / Ann,2024 / Soma Rao,2025"},
		{format: asCSV, list: "Total,3 / a,1 / b,2"},
		{format: asCSV, list: "a,0 / b,0 / Total,0"},
		{format: asCSV, list: "sum / mean / total"},
		{format: asCSV, list: "1,125 / 2,250 / 3,375"},
		{format: asCSV, list: "a,1,x / b,2,y / c,3,"},
		{format: asCSV, list: "a,5 / ,5"},
		{format: withHeader, list: "version / latest / 1.2 / 1.3"},
		{format: withHeader, list: "f,w,h / a,auto,auto / b,1,2 / c,3,4"},
		{format: withHeader, list: "f,w,h / a,-,- / b,1,2 / c,3,4"},
		{format: withHeader, list: "w,h / NA,NaN / 1,2 / 3,4"},
		{format: asCSV, list: "a,64k,1080p / b,96,720 / c,128,480"},
		{format: asCSV, list: "a, / b,1 / c,2 / d,4"},
		{format: asCSV, list: "a,, / ,, / b,x,1 / c,, / d,y,2"},
		{format: asCSV, list: "a,x,1 / b,y,2 / c,,"},
		{format: withHeader, list: "f,kind /  / a,x /  / b,y"},
	} {
		if got, want := tt.outcome(), firstCells(tt); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", tt.list, got, want)
		}
	}
}

// checkAllRows checks that the way out which the messages name gives each row its job.
func checkAllRows(t *testing.T, tt tableCase) {
	t.Helper()
	tt.format.AllRows = true
	if got, want := tt.outcome(), firstCells(tt); got != want {
		t.Errorf("%s with all rows:\n%s\nwant\n%s", tt.list, got, want)
	}
}

// firstCells returns a job for each row that is neither empty nor the header.
func firstCells(tt tableCase) string {
	var jobs []string
	for i, row := range strings.Split(tt.list, " / ") {
		if isHeader := i == 0 && tt.format.Header; !isHeader && strings.Trim(row, ",;") != "" {
			end := strings.IndexAny(row+",", ",;")
			jobs = append(jobs, cli.Quote("--", row[:end]))
		}
	}
	return strings.Join(jobs, "\n")
}

func TestReadList_leavesOutEmptyColumnsAtTheEnd(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		format           Format
		args, list, want string
	}{
		{asCSV, "", "a,b,,\nc,,,\n,\n", "-- a b\n-- c ''"},
		{asCSV, "", "a,b,\nc,d,e\n", "-- a b ''\n-- c d e"},
		{asCSV, "", "a,b,\"\"\n", "-- a b ''"},
		{asCSV, "{1} {3}", "a,b,\n", "-- a ''"},
		{asCSV, "{-1}", "a,b,\n", "error: line 1, …{-1} may or may not count the empty column; count the columns from the left, like {1}"},
		{withHeader, "{-1}", "f,n,\na,1,\n", "-- 1"},
		{withHeader, "", "f,n,note\na,1,\n", "-- a 1 ''"},
	} {
		if got := outcome(program(tt.format, strings.Fields(tt.args)...), tt.list); !matches(got, tt.want) {
			t.Errorf("%q with %+v and %q:\n%s\nwant\n%s", tt.list, tt.format, tt.args, got, tt.want)
		}
	}
}
