//go:build unix

package transfer

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/archive"
	"github.com/tandem-actors/tandem/internal/testkit/cases"
)

// The tests in this file change the working directory, so they cannot run in parallel.

var sideSuffix = regexp.MustCompile(`\.tandem-[0-9a-f]{8}\b`)

// here describes the files below the working directory. The names of second versions end with ~.
func here(t *testing.T) string {
	t.Helper()
	var all []string
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.Type() == fs.ModeNamedPipe {
			return err
		}
		shown := sideSuffix.ReplaceAllString(name, "~")
		if target, err := os.Readlink(name); err == nil {
			all = append(all, shown+"->"+target)
		} else if data, err := os.ReadFile(name); err == nil {
			all = append(all, shown+"="+strings.Join(strings.Fields(string(data)), "+"))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// A job has run, and its results have not been fetched yet.
type job struct {
	*Files
	t       *testing.T
	results bytes.Buffer
}

// paths reads flags like "send=a fetch=b".
func paths(flags string) (p Paths) {
	for flag := range strings.FieldsSeq(flags) {
		switch name, text, _ := strings.Cut(flag, "="); name {
		case "send":
			p.Send = append(p.Send, text)
		case "fetch":
			p.Fetch = append(p.Fetch, text)
		case "into":
			p.Into = text
		}
	}
	return p
}

func open(t *testing.T, l *FetchLog, id byte, flags string) *job {
	t.Helper()
	p, err := NewPlan(paths(flags))
	if err != nil {
		t.Fatal(err)
	}
	f, err := Open(t.Context(), p, l, JobID{id}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	return &job{Files: f, t: t}
}

// run sends the files of a job to a new directory, and runs script there, as a pool does.
func run(t *testing.T, l *FetchLog, id byte, flags, script string) *job {
	t.Helper()
	j := open(t, l, id, flags)
	scratch, err := os.OpenRoot(t.TempDir())
	var sent bytes.Buffer
	if err = errors.Join(err, j.Send(t.Context(), &sent)); err != nil {
		t.Fatal(err)
	}
	defer scratch.Close()
	unpacked, err := archive.Unpack(t.Context(), scratch, &sent, 0, func(e *archive.Entry, write func(*archive.Entry) error) error { return write(e) })
	cases.Shell(t, scratch.Name(), "sleep 0.02; "+script) // The times of files advance in steps of some milliseconds.
	w := archive.NewWriter(&j.results)
	if err = errors.Join(err, w.AddMatches(t.Context(), scratch, j.plan.patterns, unpacked), w.Close()); err != nil {
		t.Fatal(err)
	}
	return j
}

// fetch fetches the results, and checks that the conflict or a warning has the text want, or that there is none.
func (j *job) fetch(want string) {
	j.t.Helper()
	got, err := j.Fetch(j.t.Context(), &j.results)
	said := strings.Join(got.Warnings, "\n")
	if got.Conflict != nil {
		said = "fails: " + got.Conflict.Error()
	}
	if err != nil || len(got.Missing) > 0 || !strings.Contains(said, want) || want == "" && said != "" {
		j.t.Errorf("%v, missing %q, says %q; want %q", err, got.Missing, said, want)
	}
}

func leaves(t *testing.T, want string) {
	t.Helper()
	if got := here(t); got != want {
		t.Errorf("there is %s\nwant     %s", got, want)
	}
}

func TestFetch_saysWhyItFails(t *testing.T) {
	for script, want := range map[string]string{
		"echo job >edited": `"edited" has changed here meanwhile, so this job's version is in "edited.tandem-`,
		"echo job >d":      `"d" is not a file here`,
		"mkdir a":          `"a" is not a directory here`,
		"ln -s none a":     `"a" would become a link`,
		"ln -s none n":     `"n" is a link to "none", which was not fetched`,
	} {
		t.Chdir(t.TempDir())
		cases.Shell(t, ".", "mkdir d; echo old >a")
		j := run(t, nil, 0, "fetch=*", script)
		cases.Shell(t, ".", "echo me >edited")
		j.fetch("fails: --fetch: " + want)
	}
}

func TestFetch_F6_aBrokenStreamLeavesWholeFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	whole := run(t, nil, 0, "fetch=.", "echo new | tee a >b").results.Bytes()
	for size := 0; size < len(whole); size += 257 {
		cases.Shell(t, ".", "echo old | tee a >b")
		_, err := open(t, nil, 0, "fetch=.").Fetch(t.Context(), bytes.NewReader(whole[:size]))
		if got := here(t); err == nil || strings.ReplaceAll(got, "new", "old") != "a=old b=old" {
			t.Errorf("%d bytes: %v, and there is %s", size, err, got)
		}
	}
}

// A batch keeps what its commands have recorded.
type batch struct {
	jobs    []JobID
	results []Result
}

// command returns the fetch log of the next command, which skips the jobs with these ids.
func (b *batch) command(skipped ...byte) *FetchLog {
	l := NewFetchLog()
	for i, r := range b.results {
		l.Add(b.jobs[i], r)
	}
	for i, r := range b.results {
		if bytes.IndexByte(skipped, b.jobs[i][0]) >= 0 {
			l.Hold(b.jobs[i], r)
		}
	}
	l.Record = func(job JobID, r Result) error {
		b.jobs, b.results = append(b.jobs, job), append(b.results, r)
		return nil
	}
	return l
}

func TestFetch_F3_keepsTheResultOfEachJob(t *testing.T) {
	const collides = "is the result of another job"
	for name, tt := range map[string]struct {
		flags1, job1, flags2, job2 string
		inTurn                     bool // The second job is sent after the first was fetched.
		says, want                 string
	}{
		"one path":            {"fetch=r", "echo 1 >r", "fetch=r", "echo 2 >r", false, collides, "a=old d/a=other r=1 r~=2"},
		"one path, in turn":   {"send=. fetch=r", "echo 1 >r", "send=. fetch=r", "echo 2 >r", true, collides, "a=old d/a=other r=1 r~=2"},
		"the same content":    {"fetch=r", "echo 1 >r", "fetch=r", "echo 1 >r", false, "", "a=old d/a=other r=1"},
		"a file for each":     {"send=. fetch=.", "echo 1 >a", "send=. fetch=.", "echo 2 >d/a", false, "", "a=1 d/a=2"},
		"a leftover":          {"send=. fetch=a", "echo old >a", "send=. fetch=a", "echo 2 >a", true, collides, "a=old a~=2 d/a=other"},
		"a leftover, second":  {"send=. fetch=a", "echo 1 >a", "send=. fetch=a", "echo old >a", false, collides, "a=1 a~=old d/a=other"},
		"copies for each":     {"send=. fetch=. into=c", "echo 1 >a", "send=. fetch=. into=c", "echo 2 >d/a", false, "", "a=old c/a=1 c/d/a=2 d/a=other"},
		"copies of two files": {"send=a fetch=a into=c", "", "send=d/. fetch=a into=c", "", false, collides, "a=old c/a=old c/a~=other d/a=other"},
		"updates in turn":     {"send=a fetch=a", "echo 1 >>a", "send=a fetch=a", "echo 2 >>a", true, "", "a=old+1+2 d/a=other"},
		"updates at once":     {"send=a fetch=a", "echo 1 >>a", "send=a fetch=a", "echo 2 >>a", false, collides, "a=old+1 a~=old+2 d/a=other"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			cases.Shell(t, ".", "mkdir d; echo old >a; echo other >d/a")
			l := new(batch).command()
			first := run(t, l, 1, tt.flags1, tt.job1)
			if tt.inTurn {
				first.fetch("")
			}
			second := run(t, l, 2, tt.flags2, tt.job2)
			if !tt.inTurn {
				first.fetch("")
			}
			second.fetch(tt.says)
			leaves(t, tt.want)
		})
	}
	t.Run("in later commands", func(t *testing.T) {
		t.Chdir(t.TempDir())
		var b batch
		run(t, b.command(), 1, "fetch=r", "echo 1 >r").fetch("")
		for range 2 {
			run(t, b.command(1), 2, "fetch=r", "echo 2 >r").fetch(collides)
			leaves(t, "r=1 r~=2")
		}
		run(t, b.command(), 2, "fetch=r", "echo 3 >r").fetch("") // The first job is no longer in the list.
		leaves(t, "r=3 r~=2")
	})
}

func TestFetch_F5_setsAnEditAside(t *testing.T) {
	for _, flags := range []string{"fetch=r", "send=. fetch=r"} {
		t.Chdir(t.TempDir())
		cases.Shell(t, ".", "echo old >r")
		var b batch
		j := run(t, b.command(), 1, flags, "echo 1 >r")
		cases.Shell(t, ".", "echo early >r")
		j.fetch("fails")
		run(t, b.command(), 1, flags, "echo 1 >r").fetch("the edit is now in")
		cases.Shell(t, ".", "grep -q early r.*; rm r.*; echo late >r")
		run(t, b.command(), 1, flags, "echo 2 >r").fetch("the edit is now in")
		run(t, b.command(), 1, flags, "echo 3 >r").fetch("")
		leaves(t, "r=3 r~=late")
	}
	t.Chdir(t.TempDir())
	var b batch
	for _, edit := range []string{"echo x >a", "echo y >>a"} { // A formatter gets the edit.
		cases.Shell(t, ".", edit)
		run(t, b.command(), 1, "send=a fetch=a", "sed -i y/xy/XY/ a").fetch("")
	}
	leaves(t, "a=X+Y")
}

func TestInputs_F7_F8_changeOnlyWithWhatTheUserChanges(t *testing.T) {
	for change, want := range map[string]bool{
		"":                      false,
		"touch a in/b; mkdir e": false,
		"echo x >a.tandem-0123abcd; echo x >logs/x; echo x >>said": false,
		"rm out/2":         false,
		"echo new >in/c":   true,
		"rm in/b":          true,
		"echo new >logs/y": true,
		"mv in/b in/c":     true,
		"echo edit >>a":    true,
		"echo edit >out/2": true,
		"cp -p in/b t; echo odd >in/b; touch -r t in/b; rm t": true,
	} {
		t.Chdir(t.TempDir())
		cases.Shell(t, ".", "mkdir in out logs; echo old | tee a in/b said >out/1")
		said, _ := os.Stat("said")
		own := Own{Files: []fs.FileInfo{said}, Dir: "logs", Names: regexp.MustCompile(`^x$`)}
		var b batch
		l := b.command()
		l.Disregard(own)
		first := run(t, l, 1, "send=. fetch=.", "echo formatted >a")
		first.fetch("")
		run(t, l, 2, "send=. fetch=.", "echo new | tee out/1 >out/2").fetch("")
		cases.Shell(t, ".", change)
		l = b.command(1, 2)
		l.Disregard(own)
		if path, _ := NewChecker(l).Changed(t.Context(), first.plan, first.Inputs()); (path != "") != want {
			t.Errorf("after %q, the change is %q", change, path)
		}
	}
}

func TestInspect_tellsAMissingResultFromAnEditedOne(t *testing.T) {
	for change, want := range map[string][2]bool{"touch r": {}, "rm r": {true, false}, "echo old >r": {true, false}, "echo edit >r": {false, true}} {
		t.Chdir(t.TempDir())
		cases.Shell(t, ".", "echo old >r")
		var b batch
		j := run(t, b.command(), 1, "fetch=r", "echo new >r; touch -t 200102030405 r")
		j.fetch("")
		cases.Shell(t, ".", change)
		if isGone, isEdited := NewChecker(b.command()).Inspect(j.plan, b.results[0]); [2]bool{isGone, isEdited} != want {
			t.Errorf("after %s: gone %t, edited %t", change, isGone, isEdited)
		}
	}
}

func TestFetch_F2_seesThatItsDirectoryWasMovedHereDuringTheBatch(t *testing.T) {
	t.Chdir(t.TempDir())
	cases.Shell(t, ".", "mkdir d; echo old >d/b")
	l := new(batch).command()
	cases.Shell(t, ".", "sleep 0.02; mv d o")
	run(t, l, 1, "fetch=b into=o", "echo job >b").fetch("fails")
	leaves(t, "o/b=old o/b~=job")
}

func TestFetch_F2_keepsAnEditAtTheLastMoment(t *testing.T) {
	t.Chdir(t.TempDir())
	cases.Shell(t, ".", "echo old >a")
	l := NewFetchLog()
	l.Record = func(JobID, Result) error { cases.Shell(t, ".", "echo edit >a"); return nil }
	run(t, l, 1, "send=a fetch=a", "echo job >a").fetch("fails")
	leaves(t, "a=edit a~=job")
}

func TestFreeName_givesTwoJobsTwoDirectories(t *testing.T) {
	t.Parallel()
	dir, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if first, second := freeName(dir, "d", unread), freeName(dir, "d", unread); first == second {
		t.Errorf("both get %s", first)
	}
}
