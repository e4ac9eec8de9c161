package batch

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// spreadsheets returns a table as programs save it, with and without rows above it. | stands for the separator.
func spreadsheets(above []string, rows string) (all []string) {
	for _, title := range append(above, "") {
		for _, sep := range []string{",", ";", "\t"} {
			text := strings.ReplaceAll(title+rows, "|", sep)
			windows := "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
			all = append(all, text, windows, inUTF16(binary.LittleEndian, windows))
		}
	}
	return all
}

func TestReadList_givesASpreadsheetTheJobsOfACleanTable(t *testing.T) {
	t.Parallel()
	const rows, want = "\"é, à; ü.wav\"|64k\nb.wav|96k\n|\n", "-- 'é, à; ü.wav' 64k\n-- b.wav 96k"
	comments := []string{"# Exported today\n# by Zoë\n", "Talks of May\n\n"}
	apart := append([]string{"Talks of May|\n|\n", "|\n\"Talks, of May\"|\nby Zoë|\n|\n"}, comments...)
	others := append([]string{"Talks of May|\n", "File|\n", "By|Zoë\nOn|Monday\n|\n"}, apart...)
	for _, tt := range []struct {
		format       Format
		args, header string
		above        []string
	}{
		{withHeader, "{file} {débit_max}", "file|débit_max\n", others},
		{withHeader, "{file} {débit_max}", "FILE|DÉBIT Max \n", others},
		{withHeader, "{File} {DébitMax}", "\"file\"|\"de\u0301bit\u00a0max\"\n", others},
		{withHeader, "{file} {2}", "File|Rate\n", others},
		{Format{Header: true}, "{file} {rate}", "\"File\"|\"Rate\"\n", others},
		{withHeader, "{1} {2}", "file|rate\n", apart},
		{withHeader, "", "file|rate\n", apart},
		{asCSV, "{1} {2}", "", comments},
		{asCSV, "", "", nil},
	} {
		for _, list := range spreadsheets(tt.above, tt.header+rows) {
			got := outcome(program(tt.format, strings.Fields(tt.args)...), list)
			if got != want && !matches(got, "warning: the table begins in line …\"\n"+want) {
				t.Errorf("%q with %+v and %q:\n%s", list, tt.format, tt.args, got)
			}
		}
	}
}

func TestReadList_refusesOnlyWhatIsAmbiguous(t *testing.T) {
	t.Parallel()
	tsv := Format{Header: true}
	for _, tt := range []struct {
		format           Format
		args, list, want string
	}{
		{asCSV, "", "a;1,5\nb;2,5\n", `error: line 1, …both "," and ";"…--colsep , or with --colsep ';'`},
		{asCSV, "{3}", "a;b;1,5\n", "-- 1,5"},
		{asCSV, "", "a;1,5\nb;2\n", "-- a 1,5\n-- b 2"},
		{withHeader, "{n}", "n;size, in m\n1,5;2\n", "-- 1,5"},
		{withHeader, "{b}", "a|b\n1|2\n", "-- 2"},
		{withHeader, "{b}", "a;b\n1;2\n3\n", "error: line 3, …1 column, but line 1 has 2…"},
		{tsv, "{b}", "sep=;\na;b\n1;\"2\n3\"\n", "-- $'2\\0123'"},
		{tsv, "{a}", "a\tb\n" + strings.Repeat("1\t2\n", sampleRows) + "3\t\"x\ny\"\n", "-- 1\n…-- 1\n-- 3"},
		{withHeader, "{b} {c}", "a, b, c\n1, \"2,5\", 3\n", "-- 2,5 3"},

		{withHeader, "{file}", "File,FILE\n1,2\n", "error: line 1: {file}: …did you mean {File}?…"},
		{withHeader, "{file}", "File,file\n1,2\n", "-- 2"},
		{withHeader, "{fiel_name}", "Report;\n;\nFile Name;n\na;1\n", "error: line 3: …did you mean {File Name}?…"},

		{withHeader, "{file} {n}", "a,1\nfile,n\nz,2\n", "error: line 1, …above line 2…move it below the header…"},
		{withHeader, "{color}", "name,kind\na,\nb,color\nc,size\n", "error: line 1, …above line 3…"},
		{withHeader, "{file}", "Report\nfile\na\n", "error: line 1, …put an empty row below it"},
		{withHeader, "{file}", "Report\n\nfile\na\n", "warning: the table begins in line 3, …from line 1, \"Report\"\n-- a"},

		{withHeader, "{a}", "a;b\ncaf\xe9;1\n", `error: line 2, column 1: …not valid UTF-8; save the table as "CSV UTF-8"…`},
		{withHeader, "{b}", "a;b\ncaf\xe9;1\n", "-- 1"},
		{withHeader, "{größe}", "a,gr\xf6\xdfe\n1,2\n", "error: line 1 is not valid UTF-8…CSV UTF-8…"},
		{atCommas, "{1}", "caf\xe9,1\n", "error: line 1, column 1: …not valid UTF-8…-0 ..."},
		{Format{}, "", "a\ncaf\xe9\n", "error: line 2: …not valid UTF-8; save the list as UTF-8…-0 ..."},
		{Format{}, "", "\xff\xfea\x00\r\x00\n\x00b", "error: line 2 is not valid UTF-16; the file may be cut off…"},
		{asCSV, "{1}", "\xfe\xff\x00a\x00,\xd8\x00\x00b", "error: line 1 is not valid UTF-16…"},
		{asCSV, "", "\ufeffa,\ufffd\n", "-- a …"},
		{Format{}, "", "a\n b \n", "-- a\n-- b"},
		{Format{Trim: "n"}, "", "a\n b \n", "-- a\n-- ' b '"},
		{Format{Trim: "r"}, "", " b \n", "-- ' b'"},
		{Format{}, "", inUTF16(binary.LittleEndian, "a\n"), "error: line 1 has a zero byte…save the list as UTF-8…"},
	} {
		if got := outcome(program(tt.format, strings.Fields(tt.args)...), tt.list); !matches(got, tt.want) {
			t.Errorf("%.100q with %+v and %q:\n%s\nwant\n%s", tt.list, tt.format, tt.args, got, tt.want)
		}
	}
}

func TestReadList_keepsTheEmptyFieldsOfALineWithTabs(t *testing.T) {
	t.Parallel()
	for list, want := range map[string][]string{
		"\tb\tc\na\tb\t\n\t\tc\n d \n": {"\tb\tc", "a\tb\t", "\t\tc", "d"},
		"\ta\nb\t\n":                   {"a", "b"},
	} {
		var jobs []string
		for _, line := range want {
			jobs = append(jobs, cli.Quote("--", line))
		}
		if got := outcome(program(Format{}, "{}"), list); got != strings.Join(jobs, "\n") {
			t.Errorf("%q: got %q, want %q", list, got, jobs)
		}
	}
}

// What is found out about a table changes neither the jobs that the flags make of it, nor their log directory.
func TestReadList_keepsWhatTheFlagsAloneCanRead(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		format           Format
		args, list, want string
	}{
		{withHeader, "{1}", "a,b\n,\n1,2\n3,4\n", "-- 1\n-- 3"},
		{withHeader, "{a} {#}", "a,b\nx,\n\n#,A\n", "-- x 1\n-- '#' 2"},
		{Format{CSV: true, Header: true, AllRows: true}, "${HOME} {2}", "a,b\n\nHOME,x\nc,y\n", "…\n-- '${HOME}' x\n-- '${HOME}' y"},
		{withHeader, "{a}", "a\nx;y\nz;w\n", "-- 'x;y'\n-- 'z;w'"},
		{asCSV, "", "a\n\nx;y\nz;w\n", "…\n-- a\n-- 'x;y'\n-- 'z;w'"},
		{asCSV, "", "a|b,c\n", "-- 'a|b' c"},
		{asCSV, "{1}", "cat|dog\n", `warning: line 1 has only 1 column; if "|" separates the columns, give --csv --colsep '|'` + "\n-- 'cat|dog'"},
		{Format{Header: true}, "{2}", "a,b\tc\n1,2\t5\" disk\n", `-- '5" disk'`},
	} {
		if got := outcome(program(tt.format, strings.Fields(tt.args)...), tt.list); !matches(got, tt.want) {
			t.Errorf("%q with %+v and %q:\n%s\nwant\n%s", tt.list, tt.format, tt.args, got, tt.want)
		}
	}
	template := program(Format{Header: true}, "{file}")
	before := fmt.Sprint(template.identity())
	if _, _, err := template.ReadList([]byte("Title\nFile;n\na;1\n"), false); err != nil || fmt.Sprint(template.identity()) != before {
		t.Errorf("reading has changed the log directory, or failed: %v", err)
	}
}
