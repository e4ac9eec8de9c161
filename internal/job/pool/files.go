package pool

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/archive"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
)

// maxNotes is how many files that were not fetched a job names.
const maxNotes = 100

// runInScratch runs the program of j in a scratch directory, between the transfers that its caller has asked for. It
// returns an error if the job has not begun.
//
// Once the caller has sent files, a failure belongs to the job, unless the disk is at fault. Results are fetched
// whatever the exit status, if the program ran and was not canceled. A directory with very many files is removed in the
// background, because that can take longer than the transfers.
func (p *Pool) runInScratch(ctx context.Context, w *proc, j *job, c *byteClient) (err error) {
	// use counts the job's bytes on the disk. A failure that is marked as early (true) comes before the caller sent
	// anything, so the job can go to another pool.
	use := p.storage.newUsage()
	if j.program.scratch, err = p.group.NewScratch(ctx, w.cfg.rights); err != nil {
		defer use.end()
		// A directory that cannot be created counts as a fault of the disk, too.
		if lacksDirectory(err) || isDiskError(err) {
			return use.failure(err, true)
		}
		return err
	}
	scratch, maxSize := j.program.scratch, int64(w.cfg.Accept.maxSize())
	defer func() {
		remove := func() error { defer use.end(); return scratch.Close() }
		endedNormally := err == nil && j.err == nil && j.activeCtx.Err() == nil
		// If jobs run as a separate user, the next job must not find these files. After a cancel, the caller relies on
		// their absence.
		mayLinger := len(c.received) > manyFiles && w.cfg.rights.User == nil && endedNormally
		// removeLater declines if too many removals are already under way.
		if !mayLinger || !p.removeLater(w, remove) {
			w.exit.TmpError = remove()
		}
	}()
	if err := scratch.Use(checkRoom); err != nil {
		return use.failure(err, true)
	}
	if c.arg.Files {
		// For the caller, the job starts with the upload. This sets c.hasStarted.
		c.started(j.activeCtx)
		err := scratch.Use(func(root *os.Root) (err error) {
			c.received, err = use.unpack(j.activeCtx, root, c.input(j.activeCtx), maxSize)
			return err
		})
		if errors.As(err, new(*storageError)) {
			return err
		} else if err != nil {
			j.fail(w.transferError("the files were not received", err))
			return nil
		}
		// Tell the scheduler that the disk has room, and the caller, by an empty message, that its files are stored.
		p.tellScheduler(scheduler.Input{Event: scheduler.Stored})
		_ = c.opener.Send(j.activeCtx, jobs.Output{}) // It fails only if the job is canceled.
	}
	// Once the caller has sent its files here, the job cannot go to another pool, so it fails.
	if err := p.execProgram(ctx, w, j); err != nil && c.hasStarted {
		j.fail(err)
	} else if err != nil {
		return err
	}
	// w.tree is nil if the program never started.
	if len(c.arg.Fetch) == 0 || w.tree == nil {
		return nil
	}
	if j.activeCtx.Err() != nil || j.isCutShort {
		j.isWhole = false
	} else if err := scratch.Use(func(root *os.Root) error { return c.sendResults(j.activeCtx, root, maxSize) }); err != nil {
		j.fail(w.transferError(fmt.Sprintf("the program has ended (%v), but not all results were fetched", w.exit), err))
	}
	return nil
}

const (
	// manyFiles is the number of sent files above which a caller does not wait for their removal. A disk may take
	// longer for that than for both transfers.
	manyFiles = 10_000
	// maxRemovals is how many such directories of a pool are being removed. Further jobs wait for their own.
	maxRemovals = 2
)

// removeLater calls remove, which deletes the directory of the job in w, in the background. It returns false without
// doing so if maxRemovals are already in progress.
func (p *Pool) removeLater(w *proc, remove func() error) bool {
	if p.storage.removals.Add(1) > maxRemovals {
		p.storage.removals.Add(-1)
		return false
	}
	program, id := slog.String("program", w.cfg.commandLine()), slog.Uint64("worker", w.id)
	p.wg.Go(func() {
		defer p.storage.removals.Add(-1)
		if err := remove(); err != nil {
			// Log: Files of a job are left in the directory that the error names. Remove them.
			p.log.Warn("temporary directory not removed", program, id, slog.String("error", err.Error()))
		}
	})
	return true
}

// transferError returns the job's error for a failed transfer of files, with the prefix what. An invalid archive is the
// caller's fault only before the program started; afterwards it is the archive of results.
func (w *proc) transferError(what string, err error) error {
	if errors.Is(err, archive.ErrTooLarge) {
		size, _ := w.cfg.Accept.maxSize().MarshalText()
		return fmt.Errorf("%s: %w", what, &LimitError{Setting: "accept.max_size", Limit: string(size)})
	}
	// w.tree is nil until the program starts.
	if _, isBad := errors.AsType[*archive.BadError](err); isBad && w.tree == nil {
		return badRequest("%s: %v", what, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// sendResults sends the caller an archive of at most maxSize with the files in root that match its Fetch patterns. The
// first maxNotes files that must be skipped get a warning on standard error.
func (c *byteClient) sendResults(ctx context.Context, root *os.Root, maxSize int64) error {
	patterns, err := archive.ParsePatterns(c.arg.Fetch)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(fileSender{ctx, c.opener}, maxChunk)
	files, notes := archive.NewWriter(out), 0
	files.MaxSize, files.Skipped = maxSize, func(name, why string) {
		// A failed Send is ignored here, because sending the archive then fails too.
		if notes++; notes <= maxNotes {
			_ = c.opener.Send(ctx, jobs.Output{Stderr: fmt.Appendf(nil, "warning: %q is not fetched: %s\n", name, why)})
		}
	}
	// c.received lists what the caller sent, so that links to those files can stay links.
	if err = files.AddMatches(ctx, root, patterns, c.received); err == nil {
		err = files.Close()
	}
	return errors.Join(err, out.Flush()) // After an error, the files before it still arrive whole.
}

// A fileSender sends what is written to it as [jobs.Output].Files.
type fileSender struct {
	ctx    context.Context
	opener *byteOpener
}

func (s fileSender) Write(p []byte) (int, error) {
	return len(p), s.opener.Send(s.ctx, jobs.Output{Files: p})
}

// input returns a reader of the bytes that the caller streams. The rest of a partly read message stays in c.unread, for
// the program's standard input.
func (c *byteClient) input(ctx context.Context) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		for len(c.unread) == 0 {
			// Take one message. If the stream has ended, the loop assigns nothing, and err stays io.EOF.
			err := io.EOF
			for c.unread, err = range c.opener.All(ctx) {
				break
			}
			if err != nil {
				return 0, err
			}
		}
		n := copy(p, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	})
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// setWorkDir sets the working directory of c: the job's scratch directory if it has one, or else the pool's, and below
// that the directory that the caller chose. The choice is checked through an [os.Root], so that it cannot lead outside.
func (p *program) setWorkDir(c *process.Command) (err error) {
	if p.scratch == nil && p.dir == "" {
		return nil
	}
	// Make the program's path absolute first. Otherwise it could name a file that the caller sent.
	if strings.ContainsRune(c.Path, filepath.Separator) {
		if c.Path, err = filepath.Abs(Config{Command: []string{c.Path}, Dir: c.Dir}.program()); err != nil {
			return err
		}
	}
	check := func(root *os.Root) error {
		dir, err := root.OpenRoot(filepath.Clean(p.dir))
		if err != nil {
			return badRequest("the directory %.200q: %v", p.dir, errors.Unwrap(err))
		}
		return dir.Close()
	}
	c.Scratch = p.scratch
	if p.scratch != nil {
		c.Dir, err = p.scratch.Path(), p.scratch.Use(check)
	} else if root, failure := os.OpenRoot(c.Dir); failure != nil {
		return failure
	} else {
		err = errors.Join(check(root), root.Close())
	}
	if err == nil {
		c.Dir, err = filepath.Abs(filepath.Join(c.Dir, p.dir))
		c.Env = append(c.Env, "PWD="+c.Dir)
	}
	return err
}
