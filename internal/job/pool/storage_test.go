//go:build unix

package pool

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/archive"
)

// failWith lets the disk of the pool fail with the result of errno after each archive, unless that is 0.
func (s *fixture) failWith(errno func() syscall.Errno) {
	fault := func() error {
		if e := errno(); e != 0 {
			return &fs.PathError{Op: "write", Path: "secret", Err: e}
		}
		return nil
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.pool.storage.probe = fault
	s.pool.storage.unpack = func(ctx context.Context, root *os.Root, r io.Reader, maxSize int64, gate archive.Gate) (archive.Unpacked, error) {
		all, err := archive.Unpack(ctx, root, r, maxSize, gate)
		return all, errors.Join(err, fault())
	}
}

func TestStorage_onlyTheFaultsOfTheNodeMayBeRepeated(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Accept: everything}.asShell())
	var fault atomic.Int64
	s.failWith(func() syscall.Errno { return syscall.Errno(fault.Swap(0)) })
	for errno, want := range map[syscall.Errno]string{
		syscall.ENOSPC: jobs.TypeNoStorage, syscall.EDQUOT: jobs.TypeNoStorage, syscall.EROFS: jobs.TypeNoStorage, syscall.EIO: jobs.TypeNoStorage,
		syscall.ENAMETOOLONG: "",
	} {
		fault.Store(int64(errno))
		got := s.transfer("echo begun", jobs.ExecArgs{Files: true}, tarOf("a", "1"))
		if labelOf(s.to, got.err) != want || got.output != "" || want != "" && !strings.Contains(jobs.NotStored(s.to, got.err).Error(), "send less") || errors.Is(got.err, cluster.ErrBusy) || !strings.Contains(got.err.Error(), errno.Error()) {
			t.Errorf("%v: got %+v, want %q", errno, got.err, want)
		}
		if got := s.transfer("true", jobs.ExecArgs{Files: true}, tarOf("a", "1")); got.err != nil || s.pool.Stats().Down {
			t.Errorf("after one failure: %v, %+v", got.err, s.pool.Stats())
		}
	}
	for name, input := range map[string][]byte{"incomplete": tarOf("a", "1")[:600], "too large": tarOf("a", strings.Repeat("x", 5000))} {
		if got := s.transfer("true", jobs.ExecArgs{Files: true}, input); got.err == nil || labelOf(s.to, got.err) != "" {
			t.Errorf("%s: got %v, want a fault of the sender", name, got.err)
		}
	}
}

func TestStorage_aPoolFailsUntilItHasRoom(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Accept: everything}.asShell())
	var errno, asked atomic.Int64
	errno.Store(int64(syscall.ENOSPC))
	s.failWith(func() syscall.Errno { defer asked.Add(1); return syscall.Errno(errno.Load()) })
	for i := 1; i <= 3; i++ {
		s.transfer("true", jobs.ExecArgs{Files: true}, tarOf("a", "1"))
		if got := s.pool.Stats(); got.Down != (i == 3) {
			t.Fatalf("after %d failures: %+v", i, got)
		}
	}
	s.await("a probe", func() bool { return asked.Load() > 3 })
	s.transfer("true", jobs.ExecArgs{}, nil) // A job without files proves nothing.
	if got := s.pool.Stats(); !got.Down || !strings.HasSuffix(got.NoStorage, ": no space left on device") || strings.Contains(got.NoStorage, "secret") {
		t.Errorf("while the disk is full: %+v", got)
	}
	errno.Store(0)
	s.await("the recovery without a job", func() bool { return !s.pool.Stats().Down })
}

func TestStorage_oversizedJobsAreForgotten(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Accept: everything}.asShell())
	s.failWith(func() syscall.Errno { return syscall.ENOSPC })
	s.pool.storage.probe = func() error { return nil }
	for range 3 {
		s.transfer("true", jobs.ExecArgs{Files: true}, tarOf("a", "1"))
	}
	s.await("the failure", func() bool { return s.pool.Stats().Down })
	s.pool.mu.Lock()
	s.pool.storage.failedAt = time.Now().Add(-forgetFailure)
	s.pool.mu.Unlock()
	s.await("the recovery without a job", func() bool { return !s.pool.Stats().Down })
}

func TestUsage_blamesOtherJobsOnlyIfTheFilesWouldFitAlone(t *testing.T) {
	t.Parallel()
	const half = 100_000 // Of the disk.
	for _, c := range []struct {
		first, second int
		want          string
	}{{half, half / 2, jobs.TypeStorageInUse}, {3 * half, 0, jobs.TypeNoStorage}, {half, 2 * half, jobs.TypeNoStorage}} {
		root, err := os.OpenRoot(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		s := storage{unpack: func(ctx context.Context, root *os.Root, r io.Reader, maxSize int64, gate archive.Gate) (archive.Unpacked, error) {
			return archive.Unpack(ctx, root, r, maxSize, func(e *archive.Entry, _ func(*archive.Entry) error) error {
				return gate(e, func(*archive.Entry) error { return syscall.ENOSPC })
			})
		}}
		s.newUsage().add(2 * half)
		files := tarOf("a", strings.Repeat("x", c.first), "b", strings.Repeat("x", c.second))
		_, err = s.newUsage().unpack(t.Context(), root, bytes.NewReader(files), 1<<20)
		if e, ok := errors.AsType[*storageError](err); !ok || e.ErrorType() != c.want {
			t.Errorf("files of %d and %d bytes: got %v, want %s", c.first, c.second, err, c.want)
		}
		root.Close()
	}
}

func TestStorage_aJobWithoutADirectoryIsRefused(t *testing.T) {
	base := t.TempDir()
	s := open(t, Config{Accept: everything}.asShell())
	t.Setenv("TMPDIR", base+"/tmp")
	for _, arg := range []jobs.ExecArgs{{Files: true}, {Fetch: []string{"a"}}, {}} {
		got := s.transfer("true", arg, tarOf("a", "1"))
		if !s.to.Refused(got.err, cluster.ErrBusy) || labelOf(s.to, got.err) == "" || strings.Contains(jobs.NotStored(s.to, got.err).Error(), "send less") || !s.pool.Stats().Down {
			t.Errorf("%+v: got %v and %+v, want a refusal of a failing pool", arg, got.err, s.pool.Stats())
		}
	}
	if err := os.Mkdir(base+"/tmp", 0o700); err != nil {
		t.Fatal(err)
	}
	if got := s.transfer("ls", jobs.ExecArgs{Files: true}, tarOf("a", "1")); got != (transfer{output: "a"}) || s.pool.Stats().Down {
		t.Errorf("with the directory: %+v, %+v", got, s.pool.Stats())
	}
}

func TestUsage_blamesOtherJobsOnlyIfTheyTookRoom(t *testing.T) {
	t.Parallel()
	var s storage
	before := s.newUsage()
	before.add(1 << 30)
	before.end()
	small, large := s.newUsage(), s.newUsage()
	small.add(1 << 10)
	large.add(1 << 20)
	if got := large.failure(syscall.ENOSPC, false).ErrorType(); got != jobs.TypeNoStorage {
		t.Errorf("the large job fails with %s", got)
	}
	large.end()
	if got := small.failure(syscall.ENOENT, false).ErrorType(); got != jobs.TypeNoStorage {
		t.Errorf("without a directory: got %s", got)
	}
	if got := small.failure(syscall.ENOSPC, false).ErrorType(); got != jobs.TypeStorageInUse {
		t.Errorf("the small job fails with %s", got)
	}
}

// labelOf returns the label with which the pool p says by err that it has not stored files, or "".
func labelOf(p *cluster.Portal, err error) string {
	if failure := jobs.NotStored(p, err); failure != nil {
		return failure.Label
	}
	return ""
}
