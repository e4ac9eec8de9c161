//go:build unix

package archive

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// made returns a new directory in which script has run.
func made(t *testing.T, script string) string {
	t.Helper()
	dir := t.TempDir()
	t.Cleanup(func() { _ = exec.Command("chmod", "-R", "u+rwx", dir).Run() })
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

func rootOf(t *testing.T, dir string) *os.Root {
	t.Helper()
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = root.Close() })
	return root
}

// describe returns a line for each entry below dir, with all that an archive keeps.
func describe(t *testing.T, dir string) (lines []string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == dir {
			return err
		}
		name := strings.TrimPrefix(path, dir+"/")
		if target, err := os.Readlink(path); err == nil {
			lines = append(lines, name+" -> "+target)
		} else {
			content, _ := os.ReadFile(path)
			lines = append(lines, fmt.Sprintf("%s %v %d %q", name, info.Mode(), info.ModTime().UnixNano(), content))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

func names(t *testing.T, dir string) string {
	t.Helper()
	lines := describe(t, dir)
	for i := range lines {
		lines[i], _, _ = strings.Cut(lines[i], " ")
	}
	return strings.Join(lines, " ")
}

func unpack(t *testing.T, dir string, r io.Reader, maxSize int64) error {
	t.Helper()
	_, err := Unpack(t.Context(), rootOf(t, dir), r, maxSize, writeAll)
	return err
}

func patterns(t *testing.T, texts ...string) []Pattern {
	t.Helper()
	all, err := ParsePatterns(texts)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// forged returns an archive with entries like "name", "name/", "name -> target", "name => hard link" and "name |".
func forged(entries ...string) *bytes.Buffer {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		f := append(strings.Fields(e), "", "")
		kind := map[string]byte{"": tar.TypeReg, "->": tar.TypeSymlink, "=>": tar.TypeLink, "|": tar.TypeFifo, "c": tar.TypeChar}[f[1]]
		h := &tar.Header{Typeflag: kind, Name: f[0], Linkname: f[2], Mode: 0o6755}
		if strings.HasSuffix(e, "/") && kind == tar.TypeReg {
			h.Typeflag = tar.TypeDir
		} else if kind == tar.TypeReg {
			h.Size = 3
		}
		_ = w.WriteHeader(h)
		_, _ = w.Write([]byte("new")[:h.Size])
	}
	_ = w.Close()
	return &b
}

func TestArchive_keepsModesTimesAndLinks(t *testing.T) {
	from := made(t, `mkdir -p ro/deep empty "é è"; echo a >ro/deep/a; echo b >"é è/$(printf 'new\nline')"; : >`+strings.Repeat("n", 255)+`
		seq 30000 >tool; chmod 751 tool; touch -t 200102030405 tool; ln tool twin; ln -s ../../tool ro/deep/up; ln -s none dangling
		chmod 400 ro/deep/a; chmod 555 ro/deep ro`)
	var b bytes.Buffer
	w, counter := NewWriter(&b), NewWriter(nil)
	if err := errors.Join(w.Add(t.Context(), from, "."), w.Close(), counter.Add(t.Context(), from, ".")); err != nil {
		t.Fatal(err)
	}
	b.WriteString("input")
	to := made(t, "")
	if err := unpack(t, to, &b, counter.Size()); err != nil {
		t.Fatal(err)
	}
	if got, want := describe(t, to), describe(t, from); !slices.Equal(got, want) {
		t.Errorf("got %.80q\nwant %.80q", got, want)
	}
	if b.String() != "input" {
		t.Errorf("after the archive comes %q", b.String())
	}
}

func TestWriter_leavesOutWhatLeadsOut(t *testing.T) {
	from := made(t, `mkdir d .git; touch d/file .git/x d/y.o; mkfifo pipe; ln -s /etc abs; ln -s ../x up; ln -s .. d/top; ln -s d/top/.. chain`)
	var b bytes.Buffer
	var skipped []string
	w := NewWriter(&b)
	w.Exclude, w.Skipped = patterns(t, ".git", "**/*.o"), func(name, _ string) { skipped = append(skipped, name) }
	to := t.TempDir()
	if err := errors.Join(w.Add(t.Context(), from, "."), w.Close(), unpack(t, to, &b, 0)); err != nil {
		t.Fatal(err)
	}
	if got := names(t, to); got != "d d/file d/top" || strings.Join(skipped, " ") != "abs chain pipe up" {
		t.Errorf("sent %s, skipped %s", got, skipped)
	}
}

func TestUnpack_writesNothingOutside(t *testing.T) {
	for _, entries := range [][]string{
		{"../evil"},
		{"a/../../evil"},
		{"OUTSIDE/evil"},
		{"l -> OUTSIDE", "l/evil"},
		{"l -> ..", "l/evil"},
		{"d/l -> ../.."},
		{"here -> .", "l -> here/.."},
		{"d/top -> ..", "d/top/l -> .."},
		{"d/top -> ..", "l => d/top"},
		{"l => ../secret"},
		{"l => OUTSIDE/secret"},
		{"l => away/secret"},
		{"l -> away/secret"},
		{"away/evil"},
		{"away/"},
		{"pipe |"},
		{"device c"},
		{"d/", "d -> ."},
		{"."},
	} {
		outside := made(t, "echo old >secret; mkdir in; ln -s .. in/away")
		for i := range entries {
			entries[i] = strings.ReplaceAll(entries[i], "OUTSIDE", outside)
		}
		err := unpack(t, outside+"/in", forged(entries...), 0)
		if all := names(t, outside); !errors.As(err, new(*BadError)) || strings.Contains(all, "evil") || strings.Contains(all+" ", "/l ") {
			t.Errorf("%q: %v, and there is %s", entries, err, all)
		}
	}
}

// The link in the middle comes later, so only the form of the target shows where it will lead.
func TestUnpack_refusesALinkThatRisesAfterAName(t *testing.T) {
	t.Parallel()
	outside := made(t, "mkdir in")
	err := unpack(t, outside+"/in", forged("d/l -> top/..", "d/top -> .."), 0)
	if bad, ok := errors.AsType[*BadError](err); !ok || bad.Name != "d/l" {
		t.Errorf("got %v, and there is %s", err, names(t, outside))
	}
}

func TestUnpack_replacesLinksInsteadOfWritingThroughThem(t *testing.T) {
	outside := made(t, "printf old >secret; mkdir in; ln -s ../secret in/soft; ln secret in/hard")
	if err := unpack(t, outside+"/in", forged("./", "./soft", "hard", "twin => hard"), 0); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"secret": "old", "in/soft": "new", "in/hard": "new", "in/twin": "new"} {
		got, _ := os.ReadFile(filepath.Join(outside, name))
		if info, err := os.Lstat(filepath.Join(outside, name)); err != nil || string(got) != want || info.Mode()&^fs.ModePerm != 0 {
			t.Errorf("%s has %q: %v, %v", name, got, info, err)
		}
	}
}

func TestUnpack_aBrokenStreamLeavesWholeFiles(t *testing.T) {
	whole := forged("a", "b").Bytes()
	for _, size := range []int{0, 100, 512, 514, 1024, 1536, 1537, 2048, 2560, len(whole) - 1} {
		to := made(t, "printf old >a; printf old >b")
		err := unpack(t, to, bytes.NewReader(whole[:size]), 0)
		if err == nil || !strings.Contains(err.Error(), "incomplete") || names(t, to) != "a b" {
			t.Errorf("%d bytes: %v, and there is %s", size, err, names(t, to))
		}
		for _, line := range describe(t, to) {
			if !strings.HasSuffix(line, `"old"`) && !strings.HasSuffix(line, `"new"`) {
				t.Errorf("%d bytes leave %s", size, line)
			}
		}
	}
}

func TestMaxSize_holdsAtBothEnds(t *testing.T) {
	w := NewWriter(io.Discard)
	w.MaxSize = 5
	for _, err := range []error{unpack(t, t.TempDir(), forged("a", "b"), 5), w.Add(t.Context(), made(t, "echo 12 >a; echo 34 >b"), ".")} {
		if !errors.Is(err, ErrTooLarge) {
			t.Errorf("6 bytes with a limit of 5: %v", err)
		}
	}
}

// fetched returns what is in a directory to which the matches of from were unpacked: names, links and contents.
func fetched(t *testing.T, from *os.Root, sent Unpacked, texts ...string) string {
	t.Helper()
	var b bytes.Buffer
	w, to := NewWriter(&b), t.TempDir()
	if err := errors.Join(w.AddMatches(t.Context(), from, patterns(t, texts...), sent), w.Close(), unpack(t, to, &b, 0)); err != nil {
		t.Fatal(err)
	}
	lines := describe(t, to)
	for i, line := range lines {
		if f := strings.Fields(line); f[1] == "->" {
			lines[i] = strings.Join(f, "")
		} else {
			lines[i] = strings.TrimSuffix(f[0]+"="+strings.Trim(f[3], `"`), "=")
		}
	}
	return strings.Join(lines, " ")
}

func TestAddMatches_addsOnlyWhatMatches(t *testing.T) {
	t.Parallel()
	from := rootOf(t, made(t, `mkdir -p out/sub src/x; touch out/sub/a out/.tandem-part-x src/x/r.xml src/b r.xml 'f[1]' other; ln -s /etc away`))
	for want, texts := range map[string][]string{
		"out out/sub out/sub/a":       {"./out/", "out/sub/a"},
		"r.xml src src/x src/x/r.xml": {"**/*.xml"},
		"f[1] src src/b":              {"f[1]", "s*/b"},
		"other":                       {"none", "other", "away/passwd", "away"},
	} {
		if got := fetched(t, from, nil, texts...); got != want {
			t.Errorf("%q: got %s, want %s", texts, got, want)
		}
	}
}

func TestAddMatches_sendsContentInsteadOfALinkWhoseTargetStaysBehind(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ job, fetch, want string }{
		{"printf A >a; ln -s a l", "l", "l=A"},
		{"printf A >a; ln -s a l", "l a", "a=A l->a"},
		{"printf A >a; ln -s a m; ln -s m l", "l a", "a=A l->a"},
		{`printf A >a; ln -s "$PWD/a" l`, "l", "l=A"},
		{`mkdir d; printf A >d/a; ln -s "$PWD/d/a" d/l`, "d", "d d/a=A d/l->a"},
		{"mkdir d; printf A >d/a; ln -s a d/m; printf B >b; ln -s ../b d/n; ln -s d l", "l", "l l/a=A l/m->a l/n=B"},
		{"mkdir a b; ln -s ../b a/l; ln -s ../a b/l; ln -s a l", "l", "l l/l l/l/l->.."},
		{"mkdir d; ln -s .. d/top", "d", "d d/top->.."},
		{"ln -s none l; ln -s loop loop", "l loop", "l->none loop->loop"},
		{"ln -s sent/file l; ln -s sent m", "l m", "l->sent/file m->sent"},
		{"printf A >sent/file; ln -s sent/file l", "l", "l=A"},
		{"printf A >sent/new; ln -s sent l", "l", "l l/file=new l/new=A"},
		{"printf A >sent/new; mkdir out; ln -s ../sent out/l", "out", "out out/l->../sent"},
		{"printf A >links/l", "links/l", "links links/l=A"},
		{"printf A >links/l", "links", "links links/l->../sent/file"},
	} {
		dir := t.TempDir()
		sent, err := Unpack(t.Context(), rootOf(t, dir), forged("sent/", "sent/file", "links/l -> ../sent/file"), 0, writeAll)
		job := exec.Command("sh", "-ec", tt.job)
		job.Dir = dir
		if errors.Join(err, job.Run()) != nil {
			t.Fatal(tt.job, err)
		}
		if got := fetched(t, rootOf(t, dir), sent, strings.Fields(tt.fetch)...); got != tt.want {
			t.Errorf("%s, and fetch %s: got %s, want %s", tt.job, tt.fetch, got, tt.want)
		}
	}
}

func TestWriter_excludesOnlyDirectoriesByAFinalSlash(t *testing.T) {
	t.Parallel()
	var got []string
	w := NewWriter(nil)
	w.Exclude, w.Added = patterns(t, "**/build/"), func(name string, _ fs.FileInfo, _ Sum) { got = append(got, name) }
	err := w.Add(t.Context(), made(t, "mkdir -p a/build b; touch build a/build/x b/build"), ".")
	if want := "a b b/build build"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %q, %v; want %s", got, err, want)
	}
}

// onRead calls f before each read.
type onRead struct {
	io.Reader
	f func()
}

func (r onRead) Read(p []byte) (int, error) {
	r.f()
	return r.Reader.Read(p)
}

func TestUnpack_stopsAtACancel(t *testing.T) {
	t.Parallel()
	archives := map[string][]byte{"many files": forged(strings.Fields("a b c d e/ f/ g/")...).Bytes()}
	pack := exec.Command("sh", "-ec", "truncate -s 64M hole; tar -S -b 1 --format gnu -cf - hole")
	pack.Dir = t.TempDir()
	if sparse, err := pack.Output(); err == nil {
		archives["a sparse file, which needs no byte of the stream"] = sparse
	} else {
		t.Logf("no sparse archive without GNU tar: %v", err)
	}
	for name, data := range archives {
		ctx, cancel := context.WithCancel(t.Context())
		to := t.TempDir()
		_, err := Unpack(ctx, rootOf(t, to), onRead{bytes.NewReader(data), cancel}, 0, writeAll)
		cancel()
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", name, err)
		}
		if all := describe(t, to); len(all) > 1 || len(strings.Join(all, "")) > 100 {
			t.Errorf("%s: after the cancel, it has written %.100q", name, all)
		}
	}
}

// Each path that package os resolves costs allocations for each of its elements, as it costs system calls.
func TestUnpack_takesWorkInProportionToTheDepth(t *testing.T) {
	cost := func(depth int) float64 {
		return testing.AllocsPerRun(1, func() {
			if err := unpack(t, t.TempDir(), forged(strings.Repeat("d/", depth)+"f"), 0); err != nil {
				t.Fatal(err)
			}
		})
	}
	if shallow, deep := cost(50), cost(400); deep > 12*shallow {
		t.Errorf("%v allocations at a depth of 50, and %v at 400", shallow, deep)
	}
}

func TestAddMatches_skipsHardLinksToFilesOfOthers(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give a file to somebody else")
	}
	from := made(t, "echo key >secret; mkdir job; touch job/own; ln job/own job/twin; ln secret job/stolen; chown 60800 job job/own")
	var skipped []string
	w := NewWriter(io.Discard)
	w.Skipped = func(name, _ string) { skipped = append(skipped, name) }
	if err := w.AddMatches(t.Context(), rootOf(t, from+"/job"), patterns(t, "."), nil); err != nil || !slices.Equal(skipped, []string{"stolen"}) {
		t.Errorf("skipped %q, %v", skipped, err)
	}
}

// Whatever an archive has, nothing appears beside the root, and no link in the root leads out.
func FuzzUnpack(f *testing.F) {
	f.Add("d/\nd/f\nd/top -> ..\nl -> d/top/d\nh => d/f")
	f.Add("here -> .\nl -> here/..")
	f.Fuzz(func(t *testing.T, entries string) {
		outside := t.TempDir()
		if err := os.Mkdir(outside+"/in", 0o700); err != nil {
			t.Fatal(err)
		}
		root := rootOf(t, outside+"/in")
		_ = unpack(t, root.Name(), strings.NewReader(entries), 1<<20)
		_ = unpack(t, root.Name(), forged(strings.Split(entries, "\n")...), 0)
		_ = filepath.WalkDir(outside, func(path string, _ fs.DirEntry, _ error) error {
			if name, isInside := strings.CutPrefix(path, outside+"/in/"); isInside && leadsOut(root, name) || !isInside && len(path) > len(outside) && path != outside+"/in" {
				t.Errorf("%s is outside, or leads there", path)
			}
			return nil
		})
	})
}

// writeAll is a gate that lets each entry pass.
func writeAll(e *Entry, write func(*Entry) error) error { return write(e) }
