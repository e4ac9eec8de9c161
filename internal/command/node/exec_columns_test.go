package node

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// likeGNU has command lines, and the arguments of their jobs as GNU parallel passes them. In flags and args, a space
// separates words, and ~ is a space within one.
var likeGNU = []struct{ list, flags, args, want string }{
	// Separators.
	{"a,b\nc,d\n", "--colsep ,", "", "<a><b>\n<c><d>"},
	{"a,b", "-C ,", "{2} {1}", "<b><a>"},
	{"a,b\n", "-C,", "-x", "<-x><a><b>"},
	{"a\tb c\n", `--colsep \t`, "{2} {1}", "<b c><a>"},
	{"a\tb c\n", "--colsep \t", "{2} {1}", "<b c><a>"},
	{"a|b\n", `--colsep \|`, "", "<a><b>"},
	{"a|b\n", "--colsep [|]", "", "<a><b>"},
	{"a.b\n", `--colsep \.`, "", "<a><b>"},
	{"a::b:c\n", "--colsep ::", "", "<a><b:c>"},
	{"a b  c\n", "--colsep ~", "", "<a><b><><c>"},
	{"a b  c\n", "--colsep ~+", "", "<a><b><c>"},
	{" a \t b \n", `--colsep \s+`, "", "<><a><b><>"},
	{"a;b,c\n", "--colsep [;,]", "", "<a><b><c>"},
	{"a=>b->c\n", "--colsep =>|->", "", "<a><b><c>"},
	{"a→é\n", "--colsep →", "", "<a><é>"},
	{"a b\nc d e\nf\n", "--colsep ~", "", "<a><b>\n<c><d><e>\n<f>"},
	{"a,b\nc\x00d,e\x00", "-0 --colsep ,", "{2} {1}", "<b\nc><a>\n<e><d>"},
	// Empty cells, spaces and odd bytes.
	{"a,,c\n,b,\n", "--colsep ,", "", "<a><><c>\n<><b><>"},
	{"a,,c\n", "--colsep ,", "{2} x{2}y", "<><xy>"},
	{" a , b\t\n", "--colsep ,", "", "<a><b>"},
	{" a , b \n", "--colsep , --trim n", "", "< a >< b >"},
	{" a , b \n", "--colsep , --trim l", "", "<a ><b >"},
	{" a , b \n", "--colsep , --trim r", "", "< a>< b>"},
	{"a,b\r\nc,d\r\n", "--colsep ,", "", "<a><b>\n<c><d>"},
	{"$HOME,*;'x\n", "--colsep ,", "", "<$HOME><*;'x>"},
	{`"a","b"`, "--colsep ,", "", `<"a"><"b">`},
	{"caf\xe9,b\x00", "-0 --colsep ,", "{1}", "<caf\xe9>"},
	{"{2},{}\n", "--colsep ,", "{1} {2}", "<{2}><{}>"},
	// Placeholders.
	{"d/e/a.tar.gz,x\n", "-C ,", "{1.} {1/} {1//} {1/.}", "<d/e/a.tar><a.tar.gz><d/e><a.tar>"},
	{"x,a\n", "-C ,", "{2.} {2/} {2//} {2/.}", "<a><a><.><a>"},
	{"x,/a.b/\n", "-C ,", "{2.} {2/} {2//} {2/.}", "</a.b/><></><>"},
	{"x,\n", "-C ,", "{2.} {2/} {2//} {2/.}", "<><><.><>"},
	{"a,b,d/c.x\n", "-C ,", "{-1} {-3} {-1/.} {-1//}", "<d/c.x><a><c><d>"},
	{"a/b\nc/d/e\n", "-C /", "{-1}", "<b>\n<e>"},
	{"a,b\n", "-C ,", "{1}{2}{1} --in={2}", "<aba><--in=b>"},
	{"a,b\n", "-C ,", "{1}~and~{2}", "<a and b>"},
	{"a,b,c,d,e,f,g,h,i,j,k\n", "-C ,", "{10} {11} {01}", "<j><k><a>"},
	{"a.x,b\n", "-C ,", "{1~} {1~.}", "<a.x><a>"},
	{"a,b\n", "-C ,", "{} end", "<a><b><end>"},
	{"a,b,c\n", "-C ,", "x{}y", "<xa><b><cy>"},
	{"d/a.x,e/b.y\n", "-C ,", "{.} {/} {//} {/.}", "<d/a><e/b><a.x><b.y><d><e><a><b>"},
	{"a,b\nc,d\n", "-C ,", "{#} {2}", "<1><b>\n<2><d>"},
	{"a,b\n", "-C ,", "{#}", "<1>"},
	{"a,b\n", "-C ,", "{{1}} ${2} {1 2}", "<{a}><$b><{1><2}>"},
	{"a,b\n", "-C ,", "{print~$1} x{2,3} {1..3}", "<{print $1}><x{2,3}><{1..3}><a><b>"},
	// CSV.
	{"a,b\nc,d\n", "--csv", "", "<a><b>\n<c><d>"},
	{`"a,b",c`, "--csv", "{2} {1}", "<c><a,b>"},
	{`"5"" disk","""",""`, "--csv", "", `<5" disk><"><>`},
	{"\"a\nb\",c\nd,e\n", "--csv", "{#} {1}", "<1><a\nb>\n<2><d>"},
	{"\"a\n\nb\",c\n", "--csv", "{1}", "<a\n\nb>"},
	{` a ," b "`, "--csv --trim n", "", "< a >< b >"},
	{` a ," b "`, "--csv --colsep ,", "", "<a><b>"},
	{` a ," b "`, "--csv --trim lr", "", "<a><b>"},
	{`a,1;"b;c"`, "--csv --colsep ;", "", "<a,1><b;c>"},
	{`a|"b|c"`, "--csv --colsep |", "", "<a><b|c>"},
	{"a\t\t\"b\tc\"\n", "--csv --colsep \t", "", "<a><><b\tc>"},
	{`a\,b\n`, "--csv", "", `<a\><b\n>`},
	{"\"a,b\"\nc\n", "--csv", "", "<a,b>\n<c>"},
	{"\"a\nb\",c\x00d,e\x00", "--csv -0", "", "<a\nb><c>\n<d><e>"},
	// Headers.
	{"x\ty\na\tb\n", "--header :", "{y} {x}", "<b><a>"},
	{"x\ty\na\tb\n", "--header :", "", "<a><b>"},
	{"x\ty\n a \t b \n", "--header : --trim n", "{x} {2}", "< a >< b >"},
	{"file\na b\nc\n", "--header :", "{#} {file}", "<1><a b>\n<2><c>"},
	{"x,y\na,b\n", "--header : --colsep ,", "{y}-{1}", "<b-a>"},
	{"x,y\na,b\n", "--colsep , --header=:", "{y}", "<b>"},
	{"x,y\na,b\n", "--header 1 --colsep ,", "{y}", "<b>"},
	{"f,n\nd/a.b.c,1\n", "--csv --header :", "{f.} {f/} {f//} {f/.}", "<d/a.b><a.b.c><d><a.b>"},
	{"x;y\n\"a;b\";c\n", "--csv --colsep ; --header :", "{x}", "<a;b>"},
	{"first name,größe\na,b\n", "--csv --header :", "{größe} {first~name}", "<b><a>"},
	{"n,name\na,b\n", "--csv --header :", "{name} {n}", "<b><a>"},
	{"#,2024\n7,b\n", "--csv --header :", "{#} {2024}", "<7><b>"},
	{"x,y\n", "--csv --header :", "{x}", ""},
	// Without columns.
	{" a,b \n", "--trim n", "{} {x}", "< a,b ><{x}>"},
	{" a,b \n", "--trim l", "", "<a,b >"},
	{"d/a.b\n", "", "-v", "<-v><d/a.b>"},
}

func words(text string) []string {
	list := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' })
	for i, word := range list {
		list[i] = strings.ReplaceAll(word, "~", " ")
	}
	return list
}

// dryRun runs node exec with these arguments and --dry-run on a list.
func dryRun(t *testing.T, list string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := execCommand()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetIn(strings.NewReader(list))
	cmd.SetOut(&out)
	cmd.SetErr(&errs)
	cmd.SetArgs(append([]string{"--dry-run", "--each", "-", "--results", filepath.Join(t.TempDir(), "results")}, args...))
	err = cmd.ExecuteContext(t.Context())
	return out.String(), errs.String(), err
}

func TestDryRun_listsQueuedJobsWithoutTheCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const stored = "68021401cd50ac41297c6f2a0b44b25f ok\n" + // The jobs a and b.
		"97a9a320455007535f6dc7d586b41c67 run 01a2b15d-47ca-7c07-b1b0-1c829e939003 01a2b15d-47c7-70b5-b51d-92b7813e7492\n"
	if err := os.WriteFile(filepath.Join(dir, "progress-v1"), []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	got, stderr, err := dryRun(t, "a\nb\nc\n", "gzip", "-d", "--results", dir, "--gateway", "http://"+testkit.FreeAddr(t))
	if err != nil || strings.Count(got, "\n") != 2 || !strings.Contains(got, "-- b\n") || !strings.Contains(stderr, "cannot be asked") {
		t.Errorf("got %q, %q, %v; want the jobs b and c, and a note", got, stderr, err)
	}
}

func TestColumns_giveTheArgumentsOfGNUParallel(t *testing.T) {
	t.Parallel()
	for _, tt := range likeGNU {
		want := ""
		for job := range strings.SplitSeq(tt.want+"\n", ">\n") {
			if strings.HasPrefix(job, "<") {
				want += "node exec a -- " + cli.Quote(strings.Split(job[1:], "><")...) + "\n"
			}
		}
		if got, _, err := dryRun(t, tt.list, slices.Concat([]string{"a"}, words(tt.flags), []string{"--"}, words(tt.args))...); err != nil || got != want {
			t.Errorf("%q with %s -- %s: %v\n%swant\n%s", tt.list, tt.flags, tt.args, err, got, want)
		}
	}
}

// This trial checks the table, not the command. GNU parallel takes a fifth of a second for each row.
func TestLongColumns_expectWhatGNUParallelDoes(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	if version, err := exec.CommandContext(t.Context(), "parallel", "--version").Output(); err != nil || !bytes.HasPrefix(version, []byte("GNU parallel")) {
		t.Skip("GNU parallel is not installed")
	}
	if exec.CommandContext(t.Context(), "perl", "-MText::CSV", "-e", "1").Run() != nil {
		t.Skip("GNU parallel needs the Perl module Text::CSV, which is not installed")
	}
	home, program := t.TempDir(), []string{"sh", "-c", `printf '<%s>' "$@"; echo`, "sh"}
	for _, tt := range likeGNU {
		cmd := exec.CommandContext(t.Context(), "parallel", slices.Concat([]string{"--plain", "-q", "-j1"}, words(tt.flags), program, words(tt.args))...)
		cmd.Stdin, cmd.Env = strings.NewReader(tt.list), append(os.Environ(), "PARALLEL_HOME="+home, "PARALLEL_SHELL=/bin/sh")
		if got, err := cmd.Output(); err != nil || strings.TrimSuffix(string(got), "\n") != tt.want {
			t.Errorf("%q with %s -- %s: GNU parallel passes %q, %v; the table has %q", tt.list, tt.flags, tt.args, got, err, tt.want)
		}
	}
}

func TestHeader_takesItsValueOrNone(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"a --header -- -i {x}":           "a -- -i b",
		"a --header --csv -- {x}":        "a -- b",
		"--header a -- {x}":              "a -- b",
		"--header : a -- {x}":            "a -- b",
		"--header 1 -- {x}":              "1 -- b",
		"a --header :":                   "a -- b",
		"a --header -- : {x}":            "a -- : b",
		`a/e --header : --json "{x}"`:    `a/e --json '"b"'`,
		"a --header --escape @ -- @{x}":  "a -- '{x}' b",
		"a --header --all-rows":          "a -- b",
		"a --header --trim lr --tag -k ": "a -- b",
	} {
		if got, stderr, err := dryRun(t, "x\nb\n", words(args)...); err != nil || got != "node exec "+want+"\n" || stderr != "" {
			t.Errorf("%s: %q, %q, %v; want %s", args, got, stderr, err, want)
		}
	}
}

func TestColumns_refuseFlagsThatDoNotFit(t *testing.T) {
	for args, want := range map[string]string{
		"a --csv":                      "--csv is only for --each",
		"a --header :":                 "--header is only for --each",
		"--each - --header :":          "missing ACTOR",
		"a --each - --header 2":        "the header is the first line",
		"a --each - --header=x":        "the header is the first line",
		"a --each - --colsep=":         "--colsep: empty",
		"a --each - --colsep --header": "--colsep has no value",
		"a --each - --colsep |":        `--colsep '\|'`,
		"a --each - --colsep .":        `--colsep '\.'`,
		"a --each - --colsep (":        "missing closing )",
		"a --each - --csv --colsep ,+": "give one character",
		`a --each - --csv --colsep "`:  "give one character",
		"a --each - --trim x":          "no such ends",
		"a --all-rows":                 "--all-rows is only for --each",
		"a --each - --csv --trim x":    "no such ends",
		"a --each - --escape {":        "has a brace",
		"a --each - --tag -d":          "both -d and --tag",
		"a --each - --json [{1}]":      "need --colsep",
	} {
		if code, stderr := node(t, words("exec "+args)...); code != cli.Usage || !strings.Contains(stderr, want) || !strings.Contains(stderr, "\n  hint: ") {
			t.Errorf("node exec %s exits %d, prints %q", args, code, stderr)
		}
	}
}

func TestEach_warnsOnceOfColumnsThatAreNotSplit(t *testing.T) {
	t.Parallel()
	got, stderr, err := dryRun(t, "a\nb\n", "p", "--", "{1}", "{1.}")
	if want := "node exec p -- '{1}' '{1.}' a\nnode exec p -- '{1}' '{1.}' b\n"; err != nil || got != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
	if strings.Count(stderr, "\n") != 1 || !strings.HasPrefix(stderr, "warning: {1} ") || !strings.Contains(stderr, "--colsep") {
		t.Errorf("standard error: %q", stderr)
	}
}
