package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
)

var (
	asCSV      = Format{CSV: true}
	withHeader = Format{CSV: true, Header: true}
	atCommas   = Format{Colsep: ","}
)

// outcome returns the warnings and the jobs that t makes of list, or the error with its hint.
func outcome(t Template, list string) string {
	items, warnings, err := t.ReadList([]byte(list), false)
	var lines []string
	for _, warning := range warnings {
		lines = append(lines, "warning: "+warning)
	}
	for i := 0; i < len(items) && err == nil; i++ {
		var job remote.Job
		job, err = t.jobFor(items[i], i)
		lines = append(lines, strings.TrimPrefix(t.describe(&job), "'' "))
	}
	if usage, ok := errors.AsType[*cli.Error](err); ok && usage.Code == cli.Usage {
		return fmt.Sprintf("error: %v; %s", err, usage.Hint)
	} else if err != nil {
		return "no usage error: " + err.Error()
	}
	return strings.Join(lines, "\n")
}

// matches reports whether got is want, in which … stands for any text.
func matches(got, want string) bool {
	parts := strings.Split(want, "…")
	got, ok := strings.CutPrefix(got, parts[0])
	for i := 1; ok && i < len(parts)-1; i++ {
		_, got, ok = strings.Cut(got, parts[i])
	}
	return ok && (got == "" && len(parts) == 1 || len(parts) > 1 && strings.HasSuffix(got, parts[len(parts)-1]))
}

func program(f Format, args ...string) Template {
	return Template{Format: f, Job: remote.Job{Args: args}}
}

func TestReadList_readsTablesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	const plain = "file,size\n\"a,é\",1\nb,\n"
	windows := strings.ReplaceAll(plain, "\n", "\r\n")
	for name, list := range map[string]string{
		"plain":              plain,
		"CRLF":               windows,
		"CR":                 strings.ReplaceAll(plain, "\n", "\r"),
		"mixed line ends":    "file,size\r\"a,é\",1\r\r\nb,",
		"byte order mark":    "\ufeff\"file\",\"size\"\n\"a,é\",\"1\"\n\"b\",\"\"\n",
		"UTF-16":             inUTF16(binary.LittleEndian, "\ufeff"+windows),
		"sep=;":              "\ufeffsep=;\r\nfile;size\r\na,é;1\r\nb;\r\n",
		"sep=, in quotes":    "\"sep=,\"\n" + plain,
		"empty rows":         ",\n\nfile,size\n , \n\"a,é\",1\n \nb,\n,,,\n\"\",\n",
		"padded names":       " file\u00a0,size \n\"a,é\",1\nb,\n",
		"other columns":      ",size,x,x,file,\n0,1,,,\"a,é\",note\n1,,,,b,\n",
		"unused line breaks": "file,size,\"x\ny\"\n\"a,é\",1,\"\r\n\"\nb,,\n",
	} {
		if got, want := outcome(program(withHeader, "{size}", "{file}"), list), "-- 1 'a,é'\n-- '' b"; got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestReadList_namesLineCauseAndFix(t *testing.T) {
	t.Parallel()
	tsv := Format{Header: true}
	for _, tt := range []struct {
		format           Format
		args, list, want string
	}{
		{Format{CSV: true, Colsep: ","}, "", "a;1,5\n", "-- 'a;1' 5"},
		{asCSV, "", "\"a\";\"b\"\n", "-- a b"},
		{asCSV, "", "a\tb\n", "-- a b"},
		{Format{CSV: true, Colsep: `\t`}, "", "a\t\t\"b\"\n", "-- a '' b"},
		{tsv, "", "a,b\n1,2\n", "-- 1 2"},
		{atCommas, "", "a;b\n", "warning: line 1 has only 1 column; …';'\n-- 'a;b'"},
		{asCSV, "", "Report\na;b\nc;d\n", "warning: line 1 has only 1 column; …';'\n-- Report\n…"},
		{Format{Colsep: ",", Header: true}, "{a}", "Report\na;b\nc;d\n", "error: line 1: {a}: …';'"},
		{atCommas, "{2}", "a;b\n", "error: line 1, …1 column, so there is no {2}…';'"},
		{atCommas, "", "sep=;\na;b\n", "error: line 1, …another separator…"},
		{Format{Colsep: ";"}, "", "sep=;\na;b\n", "-- a b"},

		{withHeader, "{1}", "Report,\na,b\n1,2\n", "error: line 1, …no name for column 2…tail -n +2…"},
		{withHeader, "{1}", "# made by tool, v1\nname,kind\nfoo,a\n", "error: line 1, …the header or a title…--all-rows…tail -n +2…"},
		{withHeader, "{1}", "Report\n\nname\nfoo\n", "error: line 1, …the header or a title…tail -n +3…"},
		{withHeader, "{1}", "Report,May\n,\nname,kind\nfoo,a\n", "error: line 1, …the header or a title…tail -n +3…"},
		{withHeader, "{1}", "#,\"x\ny\"\nfoo,a\n", "-- foo"},
		{withHeader, "{kind}", "# name,kind\n\nfoo,a\n", "-- a"},
		{withHeader, "{a}", "a,b\nr,1,2\ns,3,4\n", "error: line 2, …3 columns, but line 1 has 2; the header may lack a name for the first column, as R writes it: add one; otherwise put a cell that has the separator in quotes"},
		{withHeader, "{2}", "a,b\nr,1,2\ns,3,4\n", "error: line 2, …may lack a name for the first column…tail -n +2…"},
		{withHeader, "{3}", "a,b\nr,1,2\ns,3,4\n", "error: line 1, …may lack a name for the first column…tail -n +2…"},
		{withHeader, "{a} {3}", "a,b\nr,1,2\ns,3,4\n", "error: line 1, …add one; otherwise add the cell…"},
		{Format{Colsep: "(?<=a),"}, "", "a,b\n", "error: …in the syntax of Go…"},
		{atCommas, "{2}", "Report\na,b\n1,2\n", "error: line 1, …no {2}…tail -n +2…"},
		{asCSV, "{1}", "f,n\na,1\nb,2\n", "warning: line 1 has \"n\"…add --header…\n-- f\n-- a\n-- b"},
		{asCSV, "{1}", "Report,\nf,n\na,1\nb,2\n", "warning: line 2 has \"n\"…"},
		{asCSV, "{1}", "a,x\nb,1\nc,2\nd,3\ne,y\n", "-- a…"},
		{withHeader, "{f}", "f,n\na,1\n\ufefff,n\nb,2\n", "warning: line 3 repeats the header, and is left out\n-- a\n-- b"},

		{asCSV, "{1}", "a,\"x\ny\"\r\n\rb\n", "error: line 4, …1 column, but line 1 has 2…"},
		{withHeader, "{a}", "a,b\n1,2\n1,2,3\n", "error: line 3, …3 columns, but line 1 has 2; put a cell that has the separator in quotes"},
		{tsv, "", "a\tb\n1\t\"x\ty\"\n", `-- 1 $'x\011y'`},
		{atCommas, "{-2}", "a,b\nc\n", "error: line 2, …1 column, so there is no {-2}…"},
		{atCommas, "{1}", "a,b\nc\nd,e,f\n", "warning: line 2, …1 column, but line 1 has 2…\n-- a\n-- c\n-- d"},
		{asCSV, "", ",,\n", "warning: the list has only separators, so there are no jobs"},

		{asCSV, "", "a,b\nc,5\" disk\nd,3\" disk\n", `error: line 2, …a quote is in a cell…"5"" disk"…`},
		{asCSV, "", "a,b\nc,\"d\ne,f\n", "error: line 2, …does not end with one…"},
		{asCSV, "", "a,\"b\"c\n", "error: line 1, …does not end with one…"},
		{Format{CSV: true, Trim: "n"}, "", "a, \"b,c\"\n", "error: line 1, …add --trim lr…"},
		{Format{CSV: true, Trim: "lr"}, "", "a, \"b,c\"\n", "-- a b,c"},
		{asCSV, "", "a, b\nc, d\n", "-- a b\n-- c d"},
		{asCSV, "", " é\u00a0, \" b, \"\"c\"\" \" ,\"d\" \n", `-- 'é' ' b, "c" ' d`},
		{asCSV, "", "a \t\t \"b\" \n", "-- a '' b"},
		{asCSV, "", "a,\"b\" \"c\"\n", "error: line 1, …does not end with one…"},
		{Format{CSV: true, Trim: "n"}, "", "a, b\n", "-- a ' b'"},
		{atCommas, "", "a,\"b\"\n", "warning: line 1, column 2: the quotes…--csv removes them\n-- a '\"b\"'"},
		{tsv, "{a}", "\"a\"\t\"b\"\n1\t2\n", "-- 1"},
		{atCommas, "{3}", "\"Smith, John\",5\n", `warning: line 1, column 1: "Smith begins with a quote…add --csv` + "\n-- 5"},
		{Format{Colsep: " "}, "{1}", "\"my file.txt\" 5\n", "warning: line 1, column 1: …begins with a quote…"},
		{atCommas, "{1}", "a\nb,\", c\"\n", "warning: line 2, …\nwarning: line 2, column 2: …begins with a quote…"},
		{atCommas, "{1}", "5\" disk,\"b\"\n", `-- '5" disk'`},
		{asCSV, "", "\"\"\"a\",b\n", `-- '"a' b`},
		{asCSV, "", "a,b\u00a0c\n", "warning: line 1, column 2: …no-break space…"},
		{asCSV, "{1}", "a,b\u00a0c\n", "-- a"},
		{asCSV, "", "a,b\nPK\x03\x04\x00", "error: line 2 has a zero byte…as CSV…"},
	} {
		if got := outcome(program(tt.format, strings.Fields(tt.args)...), tt.list); !matches(got, tt.want) {
			t.Errorf("%q with %+v and %q:\n%s\nwant\n%s", tt.list, tt.format, tt.args, got, tt.want)
		}
	}
}

func TestReadList_letsNoMistakenPlaceholderPassInSilence(t *testing.T) {
	t.Parallel()
	const list = "file,Max Width,n,n,1,No.,Price ($)\na.b,2,3,4,5,6,7\n"
	for _, tt := range []struct {
		format    Format
		arg, want string
	}{
		{withHeader, "{File.}", "-- a"},
		{withHeader, "{files.}", "error: …did you mean {file.}?…"},
		{withHeader, "${FILE}{2}", "warning: {FILE}: …did you mean {file}?…\n-- '${FILE}2'"},
		{asCSV, "${file}", "warning: {file} …add --header…"},
		{withHeader, "${2}", "warning: {2} after \"$\" is replaced…@{2}\n-- '$2'"},
		{withHeader, "[0-9]{2}", "warning: {2} after \"]\" is replaced…@{2}\n-- '[0-9]2'"},
		{withHeader, "${file}", "warning: {file} after \"$\" is replaced…"},
		{withHeader, "[a]{file}x{2}{2,3}{a,b}${x%.*}", "-- '[a]a.bx2{2,3}{a,b}${x%.*}'"},
		{withHeader, "{Price (USD)}", "warning: {Price (USD)}: the header has no such column…"},
		{withHeader, "{width[px]}", "warning: {width[px]}: the header has no such column…"},
		{withHeader, "{Total cost, in $}", "warning: {Total cost, in $}: the header has no such column…"},
		{withHeader, "{% done}", "warning: {% done}: the header has no such column…"},
		{withHeader, "{ file }", "error: …did you mean {file}?…"},
		{withHeader, "{max_width}", "-- 2"},
		{withHeader, "{prise ($)}", "error: …did you mean {Price ($)}?…"},
		{withHeader, "{color}", `error: …{color}: the header has no such column; it has ["file" …`},
		{withHeader, "{2..}", "error: …no such column…"},
		{withHeader, "{n}", "error: …both column 3 and column 4…"},
		{withHeader, "{1}", "error: …column 1 is {-7}, and column 5 is {-3}"},
		{withHeader, "{8}", "error: …7 columns, so there is no {8}…--escape…"},
		{withHeader, "{-99999999999999999999}", "error: …7 columns, so there is no…"},
		{withHeader, "{0}", "error: …the first column is {1}…"},
		{withHeader, "{%}", "error: …TANDEM_WORKER_SLOT…"},
		{withHeader, "{= s/a{1}/b/ =}", "error: …Perl…"},
		{withHeader, "${HOME}{2}", "warning: {HOME}: …\n-- '${HOME}2'"},
		{withHeader, "{first name}{2}", "warning: {first name}: …\n-- '{first name}2'"},
		{withHeader, `{No.}{Price ($)}{"file":1}{print $1}`, `-- '67{"file":1}{print $1}'`},
		{asCSV, "{file}", "error: …add --header…"},
		{atCommas, "{print}", "warning: {print} is no placeholder…"},

		{Format{}, "a{1}{2/}", "warning: {1} …add --colsep…@{1}\n-- 'a{1}{2/}' 'file,…"},
		{Format{}, "{%}", "warning: {%} …\n-- '{%}' 'file,…"},
		{Format{}, "{file}", "warning: {file} …add --header…\n-- '{file}' 'file,…"},
		{Format{}, `${1}[0-9]{4}\d{2}{print}`, `-- '${1}[0-9]{4}\d{2}{print}' 'file,…`},
	} {
		if got := outcome(program(tt.format, tt.arg), list); !matches(got, tt.want) {
			t.Errorf("%s with %+v:\n%s\nwant\n%s", tt.arg, tt.format, got, tt.want)
		}
	}
}

func TestColumns_areFoundInAnyLetterCase(t *testing.T) {
	t.Parallel()
	for name, header := range map[string]string{"größe": "GRÖSSE", "strasse": "Straße", "sıra": "SIRA", "οδός": "ΟΔΌΣ"} {
		if got := outcome(program(withHeader, "{"+name+"}"), "file,"+header+"\na,2\n"); !matches(got, "-- 2") {
			t.Errorf("{%s} with the column %s:\n%s", name, header, got)
		}
	}
}

func TestColumns_workWhereverPlaceholdersDo(t *testing.T) {
	t.Parallel()
	const list = "f,n,e\n\"d/[1]\"\"*.c\",2,\n"
	for _, tt := range []struct {
		job        remote.Job
		json, want string
	}{
		{
			job:  remote.Job{Env: map[string]string{"A": "{/}", "N": "{n}"}, Dir: "{f//}", Send: []string{"{1}"}, Exclude: []string{"{f/}"}, Fetch: []string{"{f.}.*"}, Into: "out{e}/{-2}"},
			want: `--env 'A=[1]"*.c 2 ' --env N=2 --dir d --send 'd/[1]"*.c' --exclude '[[]1]"[*].c' --fetch 'd/[[]1]"[*].*' --into out/2 --`,
		},
		{job: remote.Job{Send: []string{"{n}"}}, want: `--send 2 -- 'd/[1]"*.c' 2 ''`},
		{job: remote.Job{Send: []string{"{e}"}}, want: `error: line 2, …an empty cell gives --send the path ""…`},
		{job: remote.Job{Send: []string{"{e}/."}}, want: `error: line 2, …--send the path "/."…`},
		{job: remote.Job{Into: "{e}/out"}, want: `error: line 2, …--into the path "/out"…`},
		{job: remote.Job{Fetch: []string{"{g}"}}, want: "error: …{g}: the header has no such column…"},
		{job: remote.Job{Env: map[string]string{"A": "{4}"}}, want: "error: …no {4}…"},
		{json: `{"f": "{f/}", "n": {n}, "e": "{e}", "o": { }}`, want: `--json '{"f":"[1]\"*.c","n":2,"e":"","o":{}}'`},
		{json: `{"e": {e}}`, want: "error: line 2, …{e} is outside of quotes…"},
		{json: `{"f": "{F/.}"}`, want: `--json '{"f":"[1]\"*"}'`},
		{json: `{"n": 1}`, want: "error: …has no placeholder…"},
	} {
		if got := outcome(Template{Format: withHeader, Job: tt.job, JSON: tt.json}, list); !matches(got, tt.want) {
			t.Errorf("%s\nwant\n%s", got, tt.want)
		}
	}
}

func TestEscape_makesBracesText(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		template Template
		want     string
	}{
		{program(Format{}, "@{}", "@{1}", "a@b"), "-- '{}' '{1}' a@b x\n-- '{}' '{1}' a@b y"},
		{program(withHeader, "@{x}={x}", "@@{%}"), "-- '{x}=y' '@{%}'"},
		{Template{Format: withHeader, JSON: `[@{}, "@{}@{x}{x}"]`}, `--json '[{},"{}{x}y"]'`},
	} {
		tt.template.Escape = "@"
		if got := outcome(tt.template, "x\ny\n"); got != tt.want {
			t.Errorf("%s\nwant\n%s", got, tt.want)
		}
	}
	if got, want := outcome(program(Format{}, "@{}", `\{}`, "{{}}"), "x"), `-- @x '\x' '{x}'`; got != want {
		t.Errorf("without a mark: %s, want %s", got, want)
	}
}

func TestDefaultDir_changesOnlyWithTheJobs(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	name := func(template Template) string {
		template.Job = remote.Job{Actor: "a", Args: []string{"{1}"}}
		dir, err := DefaultDir(&template, "scope")
		if err != nil {
			t.Fatal(err)
		}
		return filepath.Base(dir)
	}
	const released = "a_fc9913b4833e"
	if plain, tagged := name(Template{}), name(Template{Tag: true}); plain != released || tagged != released {
		t.Errorf("%s, and with a tag %s; want %s", plain, tagged, released)
	}
	seen := map[string]bool{released: true}
	for _, template := range []Template{
		{Format: asCSV},
		{Format: withHeader},
		{Format: atCommas},
		{Format: Format{Colsep: ";"}},
		{Format: Format{Header: true}},
		{Format: Format{CSV: true, Trim: "l"}},
		{Escape: "@"},
	} {
		if seen[name(template)] {
			t.Errorf("%+v shares a directory", template)
		}
		seen[name(template)] = true
	}
}

func TestTagged_beginsEachLineHoweverItIsWritten(t *testing.T) {
	t.Parallel()
	template := Template{Format: asCSV, Tag: true}
	items, _, _ := template.ReadList([]byte("a,\"b,c\"\n\"d\ne\",\"f\rg\""), false)
	var broken bytes.Buffer
	if _, err := template.tagged(&broken, items[1]).Write([]byte("1\n")); err != nil || broken.String() != "d e f g\t1\n" {
		t.Errorf("cells with line breaks: %q, %v", &broken, err)
	}
	const output, want = "1\n\n2\r\n3\r4", "a b,c\t1\na b,c\t\na b,c\t2\r\na b,c\t3\ra b,c\t4"
	for cut := range len(output) + 1 {
		var got bytes.Buffer
		w := template.tagged(&got, items[0])
		for _, text := range []string{output[:cut], output[cut:]} {
			if n, err := w.Write([]byte(text)); n != len(text) || err != nil {
				t.Fatalf("wrote %d of %q: %v", n, text, err)
			}
		}
		if got.String() != want {
			t.Errorf("cut at %d: %q, want %q", cut, &got, want)
		}
	}
	var got bytes.Buffer
	w := template.tagged(&got, items[0]).(*tagWriter)
	if _, err := w.Write(bytes.Repeat([]byte("\n"), 1<<18)); err != nil || got.Len() != 7<<18 || cap(w.buf) > 2*tagChunk {
		t.Errorf("many lines: %d bytes through a buffer of %d, %v", got.Len(), cap(w.buf), err)
	}
}

func FuzzReadList(f *testing.F) {
	f.Add("sep=;\na;\"b\nc\"\r\n1;2", "{a.}x{-1}{}", "", true, true)
	f.Add("a b\nc\n", "@{2}{2}", " +", false, false)
	f.Fuzz(func(t *testing.T, list, arg, colsep string, isCSV, hasHeader bool) {
		template := Template{Format: Format{Colsep: colsep, CSV: isCSV, Header: hasHeader}, Escape: "@", Job: remote.Job{Args: []string{arg}, Send: []string{arg}}}
		if got := outcome(template, list); strings.HasPrefix(got, "no usage error") {
			t.Error(got)
		}
	})
}
