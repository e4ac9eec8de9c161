//go:build unix

package transfer

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/archive"
)

// The tests in this file change the working directory, so they cannot run in parallel.

func sh(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// here describes the files below the working directory. The names of second versions end with ~.
func here(t *testing.T) string {
	t.Helper()
	var all []string
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		shown := sideName().ReplaceAllString(name, "~")
		if target, err := os.Readlink(name); err == nil {
			all = append(all, shown+"->"+target)
		} else if data, err := os.ReadFile(name); err == nil {
			all = append(all, shown+"="+strings.Join(strings.Fields(string(data)), "+"))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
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

func open(t *testing.T, l *Ledger, id byte, flags string) *job {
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
func run(t *testing.T, l *Ledger, id byte, flags, script string) *job {
	t.Helper()
	j := open(t, l, id, flags)
	scratch, err := os.OpenRoot(t.TempDir())
	var sent bytes.Buffer
	if err = errors.Join(err, j.Send(t.Context(), &sent)); err != nil {
		t.Fatal(err)
	}
	defer scratch.Close()
	unpacked, err := archive.Unpack(t.Context(), scratch, &sent, 0)
	sh(t, scratch.Name(), "sleep 0.02; "+script) // The times of files advance in steps of some milliseconds.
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
	if err != nil || len(got.Missing) > 0 || !strings.Contains(said, want) || got.Conflict != nil && strings.HasPrefix(want, "which") || want == "" && said != "" {
		j.t.Errorf("%v, missing %q, says %q; want %q", err, got.Missing, said, want)
	}
}

func leaves(t *testing.T, want string) {
	t.Helper()
	if got := here(t); got != want {
		t.Errorf("there is %s\nwant     %s", got, want)
	}
}

func TestFetch_losesNoLocalContent(t *testing.T) {
	const changed = `fails: --fetch: "a" has changed here meanwhile`
	for name, tt := range map[string]struct{ flags, job, meanwhile, says, want string }{
		"F1 an edit stays":                {"send=. fetch=.", "echo job >a", "echo me >d/b", "", "a=job d/b=me"},
		"F1 a deletion stays":             {"send=. fetch=.", "echo job >a", "rm -r d", "", "a=job"},
		"F1 an edit stays after sed -i":   {"send=. fetch=.", "sed -i s/x/y/ a d/b", "echo me >a", "", "a=me d/b=old"},
		"F1 from elsewhere":               {"send=d/. fetch=*", "", "", "", "a=old d/b=old"},
		"F1 into the current directory":   {"send=d/. fetch=* into=.", "", "", "", "a=old d/b=old"},
		"F1 into its own place":           {"send=d/. fetch=b into=d", "", "rm d/b", "", "a=old"},
		"a copy was asked for":            {"send=d fetch=d into=c", "", "", "", "a=old c/d/b=old d/b=old"},
		"a copy replaces no edit":         {"send=a fetch=a into=c", "", "echo me >c/a", "", "a=old c/a=me d/b=old"},
		"the time hides no change":        {"send=a fetch=a", "cp -p a t; echo job >a; touch -r t a", "", "", "a=job d/b=old"},
		"an old file is replaced":         {"fetch=a", "echo job >a", "", "", "a=job d/b=old"},
		"touch is no edit":                {"send=a fetch=a", "echo job >a", "touch a", "", "a=job d/b=old"},
		"both have made the same":         {"fetch=a", "echo new >a", "echo new >a", "", "a=new d/b=old"},
		"F2 sent":                         {"send=. fetch=.", "echo job | tee a >d/b", "echo me >a", changed, "a=me a~=job d/b=job"},
		"F2 with the same time":           {"send=a fetch=a", "echo job >a", "cp -p a t; echo mey >a; touch -r t a; rm t", changed, "a=mey a~=job d/b=old"},
		"F2 not sent":                     {"fetch=a", "echo job >a", "echo me >a", changed, "a=me a~=job d/b=old"},
		"F2 moved into place":             {"fetch=a", "echo job >a", "mv d/b a", changed, "a=old a~=job"},
		"F2 with its directory":           {"fetch=o", "mkdir o; echo job >o/b", "mv d o", "fails", "a=old o/b=old o/b~=job"},
		"F2 with its directory, and more": {"fetch=o", "mkdir o; echo job >o/b", "mv d o; touch o/z", "fails", "a=old o/b=old o/b~=job o/z="},
		"chmod of a directory is no edit": {"fetch=d", "mkdir d; echo job >d/b", "chmod 750 d", "", "a=old d/b=job"},
		"F2 new":                          {"fetch=n", "echo job >n", "echo me >n", "fails", "a=old d/b=old n=me n~=job"},
		"F2 a directory":                  {"fetch=d fetch=e", "echo job | tee d >e", "", "is not a file here", "a=old d/b=old d~=job e=job"},
		"content in place of a link":      {"fetch=a", "echo job >t; ln -s t a", "", "", "a=job d/b=old"},
		"a link to a fetched file":        {"fetch=.", "echo job >t; ln -s m a; ln -s t m", "", "", "a->m d/b=old m->t t=job"},
		"a link to a sent file":           {"send=d fetch=a", "ln -s d/b a", "", "", "a->d/b d/b=old"},
		"F4 nowhere":                      {"fetch=a", "ln -s none a", "", "would become a link", "a=old a~->none d/b=old"},
		"F4 to a file that is only here":  {"fetch=a", "ln -s d/b a", "", "would become a link", "a=old a~->d/b d/b=old"},
		"F4 to itself":                    {"fetch=.", "ln -s m a; ln -s a m", "", "would become a link", "a=old a~->m d/b=old m->a"},
		"a new link that dangles":         {"fetch=n", "ln -s none n", "", `fails: --fetch: "n" is a link`, "a=old d/b=old n->none"},
		"one to a file that stays behind": {"send=a fetch=n into=c", "ln -s a n", "", "fails", "a=old c/n->a d/b=old"},
		"one that is here already":        {"fetch=*", "ln -s none n", "ln -s none n", "fails", "a=old d/b=old n->none"},
		"one in a directory":              {"fetch=c", "mkdir c; ln -s none c/n", "", "which was not fetched", "a=old c/n->none d/b=old"},
		"a copy by name":                  {"send=d/. fetch=b", "", "", "", "a=old b=old d/b=old"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			sh(t, ".", "mkdir d; echo old | tee a >d/b")
			j := run(t, nil, 0, tt.flags, tt.job)
			sh(t, ".", tt.meanwhile)
			j.fetch(tt.says)
			leaves(t, tt.want)
		})
	}
}

func TestFetch_bringsBackTimesAndPermissions(t *testing.T) {
	t.Chdir(t.TempDir())
	sh(t, ".", "echo old | tee stamp >tool")
	run(t, nil, 0, "send=. fetch=.", "touch -t 200102030405 stamp; chmod 751 tool").fetch("")
	stamp, _ := os.Stat("stamp")
	if tool, _ := os.Stat("tool"); stamp.ModTime().Year() != 2001 || tool.Mode() != 0o751 {
		t.Errorf("the time is %v, and the mode %v", stamp.ModTime(), tool.Mode())
	}
}

func TestFetch_F6_aBrokenStreamLeavesWholeFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	whole := run(t, nil, 0, "fetch=.", "echo new | tee a >b").results.Bytes()
	for size := 0; size < len(whole); size += 257 {
		sh(t, ".", "echo old | tee a >b")
		_, err := open(t, nil, 0, "fetch=.").Fetch(t.Context(), bytes.NewReader(whole[:size]))
		if got := here(t); err == nil || strings.ReplaceAll(got, "new", "old") != "a=old b=old" {
			t.Errorf("%d bytes: %v, and there is %s", size, err, got)
		}
	}
}

func TestFetch_writesOnlyWhatWasAskedFor(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, h := range []tar.Header{
		{Name: "mine"},
		{Name: "outer"},
		{Name: "out/l", Typeflag: tar.TypeLink, Linkname: "mine"},
		{Name: "out/l", Typeflag: tar.TypeSymlink, Linkname: "../.."},
		{Name: "out/top/mine"},
	} {
		sh(t, ".", "echo old >mine; mkdir -p out; ln -sfn .. out/top")
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		if err := errors.Join(w.WriteHeader(&h), w.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := open(t, nil, 0, "fetch=out").Fetch(t.Context(), &b); !errors.As(err, new(*archive.BadError)) {
			t.Errorf("%s: %v", h.Name, err)
		}
		leaves(t, "mine=old out/top->..")
	}
}

// A batch keeps what its commands have recorded.
type batch struct {
	jobs    []JobID
	results []Result
}

// command returns the ledger of the next command, which skips the jobs with these ids.
func (b *batch) command(skipped ...byte) *Ledger {
	l := NewLedger()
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
			sh(t, ".", "mkdir d; echo old >a; echo other >d/a")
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
		sh(t, ".", "echo old >r")
		var b batch
		j := run(t, b.command(), 1, flags, "echo 1 >r")
		sh(t, ".", "echo early >r")
		j.fetch("fails")
		run(t, b.command(), 1, flags, "echo 1 >r").fetch("the edit is now in")
		sh(t, ".", "grep -q early r.*; rm r.*; echo late >r")
		run(t, b.command(), 1, flags, "echo 2 >r").fetch("the edit is now in")
		run(t, b.command(), 1, flags, "echo 3 >r").fetch("")
		leaves(t, "r=3 r~=late")
	}
	t.Chdir(t.TempDir())
	var b batch
	for _, edit := range []string{"echo x >a", "echo y >>a"} { // A formatter gets the edit.
		sh(t, ".", edit)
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
		sh(t, ".", "mkdir in out logs; echo old | tee a in/b said >out/1")
		said, _ := os.Stat("said")
		own := Own{Files: []fs.FileInfo{said}, Dir: "logs", Names: regexp.MustCompile(`^x$`)}
		var b batch
		l := b.command()
		l.Disregard(own)
		first := run(t, l, 1, "send=. fetch=.", "echo formatted >a")
		first.fetch("")
		run(t, l, 2, "send=. fetch=.", "echo new | tee out/1 >out/2").fetch("")
		sh(t, ".", change)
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
		sh(t, ".", "echo old >r")
		var b batch
		j := run(t, b.command(), 1, "fetch=r", "echo new >r; touch -t 200102030405 r")
		j.fetch("")
		sh(t, ".", change)
		if isGone, isEdited := NewChecker(b.command()).Inspect(j.plan, b.results[0]); [2]bool{isGone, isEdited} != want {
			t.Errorf("after %s: gone %t, edited %t", change, isGone, isEdited)
		}
	}
}

func TestFetch_F2_seesThatItsDirectoryWasMovedHereDuringTheBatch(t *testing.T) {
	t.Chdir(t.TempDir())
	sh(t, ".", "mkdir d; echo old >d/b")
	l := new(batch).command()
	sh(t, ".", "sleep 0.02; mv d o")
	run(t, l, 1, "fetch=b into=o", "echo job >b").fetch("fails")
	leaves(t, "o/b=old o/b~=job")
}

func TestFetch_F2_keepsAnEditAtTheLastMoment(t *testing.T) {
	t.Chdir(t.TempDir())
	sh(t, ".", "echo old >a")
	l := NewLedger()
	l.Record = func(JobID, Result) error { sh(t, ".", "echo edit >a"); return nil }
	run(t, l, 1, "send=a fetch=a", "echo job >a").fetch("fails")
	leaves(t, "a=edit a~=job")
}

func TestFetch_takesLocalLinksForNoConflict(t *testing.T) {
	t.Chdir(t.TempDir())
	sh(t, ".", "echo old >a; ln a b; ln -s a l")
	run(t, nil, 0, "fetch=a fetch=b", "echo 1 >a; echo 2 >b").fetch("")
	run(t, nil, 0, "send=. fetch=l into=c", "").fetch("which was not fetched")
	leaves(t, "a=1 b=2 c/l->a l->a")
}
