//go:build unix

package pool

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/archive"
)

// tarOf returns an archive with pairs of a name and its content.
func tarOf(files ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for f := range slices.Chunk(files, 2) {
		_ = w.WriteHeader(&tar.Header{Name: f[0], Mode: 0o755, Size: int64(len(f[1]))})
		_, _ = io.WriteString(w, f[1])
	}
	_ = w.Close()
	return b.Bytes()
}

// A transfer is what came of a job with files.
type transfer struct {
	output  string // Both streams.
	fetched string // Like "name=content name=content".
	exit    jobs.Exit
	err     error
}

// transfer runs a script with arg and input.
func (s *fixture) transfer(script string, arg jobs.ExecArgs, input []byte) (r transfer) {
	var files bytes.Buffer
	arg.Args = [][]byte{[]byte(script)}
	r.exit, r.err = jobs.Open(s.ctx(), s.to, jobs.ExecOf("run"), arg, func(ctx, reading context.Context, c *programParent, _ cluster.None) error {
		for part := range slices.Chunk(input, 700) {
			_ = c.Send(ctx, part) // The job may have failed.
		}
		_ = c.CloseSend(ctx)
		for o, err := range c.All(reading) {
			if err != nil {
				return err
			}
			r.output += string(o.Stdout) + string(o.Stderr)
			files.Write(o.Files)
		}
		return nil
	})
	for entries := tar.NewReader(&files); ; {
		h, err := entries.Next()
		if err != nil {
			r.output, r.fetched = strings.TrimSpace(r.output), strings.TrimSpace(r.fetched)
			return r
		}
		content, _ := io.ReadAll(entries)
		r.fetched += " " + h.Name + "=" + string(content)
	}
}

var everything = Accept{Env: []string{"GO*", "TANDEM_*"}, Dir: true, Send: true, Fetch: true, MaxSize: 4 << 10}

func TestFiles(t *testing.T) {
	base, outside := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", base)
	if err := os.WriteFile(outside+"/secret", []byte("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := open(t, Config{Accept: everything, Env: map[string]string{"GOAL": "pool", "OUTSIDE": outside}}.asShell())
	files, started := tarOf("sub/a", "1", "b", "2"), `touch "$OUTSIDE/started"`
	for name, c := range map[string]struct {
		script string
		arg    jobs.ExecArgs
		input  []byte
		want   transfer
		err    string
	}{
		"all at once": {
			script: `cat a - >../c; echo $GOAL ${PWD##*/}; touch "$TMPDIR/x"; chmod 500 . ..; exit 3`,
			arg:    jobs.ExecArgs{Env: map[string]string{"GOAL": "caller"}, Dir: "sub", Files: true, Fetch: []string{"."}},
			input:  append(slices.Clone(files), "input"...),
			want:   transfer{output: "caller sub", fetched: "b=2 c=1input sub/= sub/a=1", exit: jobs.Exit{Status: 3}},
		},
		"nothing of the job before": {script: "echo $GOAL; ls", arg: jobs.ExecArgs{Fetch: []string{"none"}}, want: transfer{output: "pool"}},
		"a link that leads out": {
			script: `ln -s "$OUTSIDE" dir; ln -s ../../x up`, arg: jobs.ExecArgs{Fetch: []string{"dir/secret", "up"}},
			want: transfer{output: `warning: "up" is not fetched: it is a link to "../../x", which may lead out of the directory`},
		},
		"a swapped directory": {
			script: `printf own >secret; cd ..; mv work moved; ln -s "$OUTSIDE" work`, arg: jobs.ExecArgs{Fetch: []string{"secret"}},
			want: transfer{fetched: "secret=own"},
		},
		"a broken archive":  {script: started, arg: jobs.ExecArgs{Files: true}, input: files[:2048], err: "the archive is incomplete"},
		"no archive":        {script: started, arg: jobs.ExecArgs{Files: true}, err: "the archive is incomplete"},
		"a name outside":    {script: started, arg: jobs.ExecArgs{Files: true}, input: tarOf("../x", ""), err: `"../x" must be a relative path`},
		"too much to send":  {script: started, arg: jobs.ExecArgs{Files: true}, input: tarOf("x", strings.Repeat("x", 5000)), err: "accept.max_size: 4KiB"},
		"too much to fetch": {script: "printf 1 >a; seq 5000 >b", arg: jobs.ExecArgs{Fetch: []string{"*"}}, want: transfer{fetched: "a=1"}, err: "accept.max_size: 4KiB"},
		"a missing dir":     {script: started, arg: jobs.ExecArgs{Files: true, Dir: "none"}, input: files, err: `the directory "none": no such file`},
		"a dir outside":     {script: started, arg: jobs.ExecArgs{Files: true, Dir: ".."}, input: files, err: "must be a relative path"},
		"a fetch outside":   {script: started, arg: jobs.ExecArgs{Fetch: []string{"/etc"}}, err: "must be a relative path"},
		"a job's own name":  {script: started, arg: jobs.ExecArgs{Env: map[string]string{"TANDEM_JOB_CALLER": "root"}}, err: "cannot allow"},
		"a smuggled name":   {script: started, arg: jobs.ExecArgs{Env: map[string]string{"GO=": "x"}}, err: "not a valid name"},
	} {
		got := s.transfer(c.script, c.arg, c.input)
		c.want.err = got.err
		if got != c.want || (got.err != nil) != (c.err != "") || got.err != nil && !strings.Contains(got.err.Error(), c.err) {
			t.Errorf("%s: %+v\nwant %+v with the error %q", name, got, c.want, c.err)
		}
		left, _ := os.ReadDir(base)
		if beside, _ := os.ReadDir(outside); len(left) > 0 || len(beside) != 1 {
			t.Fatalf("%s: left %v, and outside %v", name, left, beside)
		}
	}

	_, err := jobs.ExecOf("run").Open(s.ctx(), s.to, jobs.ExecArgs{Args: [][]byte{[]byte(started)}, Files: true}, func(ctx context.Context, c *programParent, _ cluster.None) error {
		_ = c.Send(ctx, files[:1024])
		s.await("the first file", func() bool { found, _ := filepath.Glob(base + "/*/work/sub/a"); return len(found) > 0 })
		return errEnough
	})
	left, _ := os.ReadDir(base)
	if beside, _ := os.ReadDir(outside); !errors.Is(err, errEnough) || len(left) > 0 || len(beside) != 1 {
		t.Errorf("a cancel during the transfer: %v, left %v, and outside %v", err, left, beside)
	}
}

func TestAccept_refusalsNameTheSetting(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Accept: Accept{Env: []string{"LC_*"}}}.asShell())
	for setting, arg := range map[string]jobs.ExecArgs{
		"accept.env": {Env: map[string]string{"LC_ALL": "C", "LD_PRELOAD": "x"}}, "accept.dir": {Dir: "x"},
		"accept.send": {Files: true}, "accept.fetch": {Fetch: []string{"x"}},
	} {
		if got := s.transfer("true", arg, nil); !jobs.IsNotAllowed(got.err) || !strings.Contains(got.err.Error(), setting) {
			t.Errorf("%s: %v", setting, got.err)
		}
	}
	if n := s.pool.Stats().Jobs; n != 0 {
		t.Errorf("%d jobs have begun", n)
	}
	for want, cfg := range map[string]Config{
		"protocol: lines":        Config{Accept: Accept{Send: true}}.as("worker"),
		"leave dir out":          Config{Accept: Accept{Fetch: true}, Dir: "/"}.asShell(),
		"set dir or accept.send": Config{Accept: Accept{Dir: true}}.asShell(),
		"accept.env":             Config{Accept: Accept{Env: []string{"A=1"}}}.asShell(),
	} {
		if err := cfg.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Check = %v, want %s", err, want)
		}
	}
}

func TestAccept_aDirectoryStaysBelowThatOfThePool(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	err := errors.Join(os.Mkdir(dir+"/sub", 0o700), os.Symlink("/", dir+"/away"), os.Symlink("/bin/sh", dir+"/sh"), os.Symlink("/bin/false", dir+"/sub/sh"))
	if err != nil {
		t.Fatal(err)
	}
	s := open(t, Config{Command: []string{"./sh", "-c"}, Protocol: Lines, Dir: dir, Accept: Accept{Dir: true}})
	if got := s.transfer("pwd", jobs.ExecArgs{Dir: "sub"}, nil); got != (transfer{output: dir + "/sub"}) {
		t.Errorf("in sub: %+v", got)
	}
	if got := s.transfer("pwd", jobs.ExecArgs{Dir: "away"}, nil); !IsBadRequest(got.err) || s.pool.Stats().Failed > 0 {
		t.Errorf("through a link: %+v, %+v", got, s.pool.Stats())
	}
}

func TestFiles_belongToTheUserOfTheJob(t *testing.T) {
	t.Parallel()
	s := open(t, needs(t, Config{User: "60820-60823", Workers: 1, Accept: everything}.asShell()))
	got := s.transfer(`[ -O sub -a -O sub/a ] && printf 2 >>sub/a`, jobs.ExecArgs{Files: true, Fetch: []string{"sub/a"}}, tarOf("sub/a", "1"))
	if got != (transfer{fetched: "sub/a=12"}) {
		t.Errorf("got %+v", got)
	}
}

func TestFiles_manyAreRemovedBeforeThePoolCloses(t *testing.T) {
	base := t.TempDir()
	t.Setenv("TMPDIR", base)
	s := open(t, Config{Accept: everything}.asShell())
	s.pool.mu.Lock()
	s.pool.storage.unpack = func(ctx context.Context, root *os.Root, r io.Reader, maxSize int64, gate archive.Gate) (archive.Unpacked, error) {
		all, err := archive.Unpack(ctx, root, r, maxSize, gate)
		for i := uint64(0); err == nil && i < manyFiles; i++ {
			all[i] = struct{}{}
		}
		return all, err
	}
	s.pool.mu.Unlock()
	for range 2 * maxRemovals {
		if got := s.transfer("mkdir $(seq 300); cat a", jobs.ExecArgs{Files: true}, tarOf("a", "1")); got.err != nil || got.output != "1" {
			t.Fatalf("got %+v", got)
		}
	}
	err := s.pool.Close(t.Context())
	if left, _ := os.ReadDir(base); err != nil || len(left) > 0 || s.pool.storage.removals.Load() != 0 {
		t.Errorf("%v, and there is %v", err, left)
	}
}

func TestFiles_R19_failedFetchLeavesTheWorkDone(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Accept: everything}.asShell())
	for script, isDone := range map[string]bool{"seq 5000 >b": true, "seq 5000 >b; exit 1": false} {
		ctx, tracker := s.track("")
		arg := jobs.ExecArgs{Args: [][]byte{[]byte(script)}, Fetch: []string{"*"}}
		_, err := jobs.Open(ctx, s.near.Portal(s.to.ID()), jobs.ExecOf("run"), arg, func(_, reading context.Context, c *programParent, _ cluster.None) error {
			for _, err := range c.All(reading) {
				if err != nil {
					return err
				}
			}
			return nil
		})
		if facts := tracker.Facts(); err == nil || facts.IsDone != isDone {
			t.Errorf("%s: the job ends with %v and %+v", script, err, facts)
		}
	}
}
