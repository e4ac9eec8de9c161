package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/archive"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/pool"
	"github.com/tandem-actors/tandem/internal/node/runs"
)

// maxWarnings is how many files that cannot be sent a job names.
const maxWarnings = 20

// A transfer has the files of a job, in both directions.
type transfer struct {
	uploads  []upload
	exclude  []archive.Pattern
	size     int64 // Of the files to send.
	patterns []archive.Pattern
	into     *os.Root // Where fetched files go; nil if there are none.
	progress progress

	results   *io.PipeWriter // To the goroutine that unpacks; nil before the first byte.
	unpacking sync.WaitGroup
	missing   []string // Valid after unpacking, like failure.
	failure   error
}

// An upload is a local path, and its name in the job's directory.
type upload struct{ path, name string }

// NeedsPool reports whether the job has something that only a pool of programs takes, and must allow.
func (j *Job) NeedsPool() bool { return len(j.Env)+len(j.Dir)+len(j.Send)+len(j.Fetch) > 0 }

// uploadOf returns the upload of a path. A path below the working directory keeps its name. Any other one keeps its
// last element, and if that is a dot, the directory's content is sent.
func uploadOf(path string) upload {
	name := filepath.Clean(path)
	if !filepath.IsLocal(name) {
		name = filepath.Base(name)
	}
	if filepath.Base(path) == "." || name == ".." || name == string(filepath.Separator) {
		name = "."
	}
	return upload{path, filepath.ToSlash(name)}
}

// prepareFiles checks the paths of the job, so that a mistake costs no worker's time. Unless it fails, the caller
// calls finishFiles.
func (e *execution) prepareFiles(ctx context.Context) (err error) {
	t := &e.files
	t.progress.to = e.Progress
	if t.patterns, err = archive.ParsePatterns(slashed(e.Fetch)); err != nil {
		return cli.Errorf(cli.Usage, "give a path in the job's directory; --into chooses the local one", "--fetch %w", err)
	}
	if _, err = archive.Clean(filepath.ToSlash(cmp.Or(e.Dir, "."))); err != nil {
		return cli.Errorf(cli.Usage, "give a directory among the files that you send, or below that of the pool", "--dir %w", err)
	}
	exclude := slashed(e.Exclude)
	for i, text := range exclude { // As in .gitignore, only a slash ties a pattern to the top.
		if exclude[i] = strings.TrimPrefix(text, "/"); text != "" && !strings.Contains(strings.TrimSuffix(text, "/"), "/") {
			exclude[i] = "**/" + text
		}
	}
	if t.exclude, err = archive.ParsePatterns(exclude); err != nil {
		return cli.Errorf(cli.Usage, "give a name like .git, or a pattern like '*.o'", "--exclude %w", err)
	}
	if err = e.measure(ctx); err != nil || len(e.Fetch) == 0 {
		return err
	}
	into := cmp.Or(e.Into, ".")
	if err = os.MkdirAll(into, 0o777); err == nil {
		t.into, err = os.OpenRoot(into)
	}
	if err != nil {
		return cli.Errorf(cli.Usage, "give a directory for the fetched files", "--into: %w", err)
	}
	return nil
}

func slashed(paths []string) []string {
	paths = slices.Clone(paths)
	for i, p := range paths {
		paths[i] = filepath.ToSlash(p)
	}
	return paths
}

// measure finds the files to send, adds up their sizes, and warns of those that cannot be sent.
func (e *execution) measure(ctx context.Context) error {
	t, skipped, paths := &e.files, 0, map[string]string{}
	counter := archive.NewWriter(nil)
	counter.Exclude, counter.Skipped = t.exclude, func(name, why string) {
		if skipped++; skipped <= maxWarnings {
			fmt.Fprintf(e.Stderr, "warning: %q is not sent: %s\n", name, why)
		}
	}
	for _, path := range e.Send {
		u := uploadOf(path)
		if path == "" {
			return cli.Errorf(cli.Usage, "give a file or a directory; . is the current one", "--send: empty")
		} else if other, ok := paths[u.name]; ok && u.name != "." && filepath.Clean(other) != filepath.Clean(path) {
			return cli.Errorf(cli.Usage, "send them from a directory above both", "--send: %q and %q would both arrive as %q", other, path, u.name)
		}
		if err := counter.Add(ctx, u.path, u.name); ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil {
			return cli.Errorf(cli.Usage, "give files and directories that you can read; --exclude leaves some out", "--send %s: %w", cli.Quote(path), err)
		}
		t.uploads, paths[u.name] = append(t.uploads, u), path
	}
	if skipped > maxWarnings {
		fmt.Fprintf(e.Stderr, "warning: %d more are not sent\n", skipped-maxWarnings)
	}
	t.size = counter.Size()
	return nil
}

// sendFiles sends the archive with which the input of the program begins. If it fails, the archive has no end, so the
// program does not start.
func (e *execution) sendFiles(send func(runs.Input) error) error {
	t := &e.files
	defer t.progress.hide()
	t.progress.begin("sending", t.size)
	out := &chunker{send: send, progress: &t.progress}
	w := archive.NewWriter(out)
	w.Exclude = t.exclude
	for _, u := range t.uploads {
		if err := w.Add(context.Background(), u.path, u.name); out.err != nil { // send fails when the job ends.
			return out.err
		} else if err != nil {
			return fmt.Errorf("--send %s: %w", cli.Quote(u.path), err)
		}
	}
	_ = w.Close() // Its error is that of out.
	return out.flush()
}

// A chunker sends what is written to it as full messages of input.
type chunker struct {
	send     func(runs.Input) error
	progress *progress
	data     []byte
	err      error // The first error of send.
}

func (c *chunker) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0 && c.err == nil; {
		n := min(len(rest), maxInput-len(c.data))
		if c.data, rest = append(c.data, rest[:n]...), rest[n:]; len(c.data) == maxInput {
			_ = c.flush() // It is kept in err.
		}
	}
	return len(p), c.err
}

func (c *chunker) flush() error {
	if len(c.data) > 0 && c.err == nil {
		c.progress.add(len(c.data))
		c.data, c.err = nil, c.send(runs.Input{Bytes: c.data}) // send retains the slice, so it cannot be reused.
	}
	return c.err
}

// errAfterArchive is the error for fetched bytes that belong to no archive.
var errAfterArchive = errors.New("the pool has sent more than was asked for")

// receive unpacks a part of the archive with the results.
func (t *transfer) receive(data []byte) error {
	if t.into == nil {
		return errAfterArchive
	}
	if t.results == nil {
		r, w := io.Pipe()
		t.results = w
		t.progress.begin("fetching", 0)
		t.unpacking.Go(func() { // Ends with the archive, or when finishFiles closes the pipe.
			t.missing, t.failure = archive.UnpackMatches(t.into, r, t.patterns)
			_ = r.CloseWithError(cmp.Or(t.failure, errAfterArchive))
		})
	}
	t.progress.add(len(data))
	if _, err := t.results.Write(data); err != nil {
		return fmt.Errorf("--fetch: %w", err)
	}
	return nil
}

// finishFiles ends the transfers of a job that has ended with err, and returns the error of the command.
func (e *execution) finishFiles(err error) error {
	t := &e.files
	t.progress.end()
	if t.into != nil {
		defer t.into.Close() //nolint:errcheck // Each file has been closed.
		if t.results == nil {
			t.failure = errors.New("the pool has sent no files")
		} else {
			_ = t.results.Close() // It cannot fail.
			t.unpacking.Wait()
		}
	}
	switch {
	case err != nil && e.NeedsPool():
		return e.explainFiles(err)
	case err != nil:
		return err
	case t.failure != nil:
		return fmt.Errorf("--fetch: %w", t.failure)
	case len(t.missing) == 0:
		return nil
	case e.Exit.Status != 0: // The program's failure is the likely cause, and says more.
		fmt.Fprint(e.Stderr, cli.Text("warning: --fetch: nothing matches "+cli.Quote(t.missing...)))
		return nil
	}
	return cli.Errorf(cli.Failed, "paths begin at the job's scratch directory, also with --dir, and do not lead through links",
		"--fetch: the program has succeeded, but nothing matches %s", cli.Quote(t.missing...))
}

// explainFiles corrects the hint of an error of a job with variables, a directory or files.
func (e *execution) explainFiles(err error) error {
	const flags = "--env, --dir, --send and --fetch"
	switch {
	case (pool.IsNotAllowed(err) || hasCode(err, "not-allowed")) && strings.Contains(err.Error(), "accept."):
		return cli.Errorf(cli.Permission, "a pool must allow each of "+flags, "%w", err)
	case pool.IsBadRequest(err), hasCode(err, "bad-request"):
		return cli.Errorf(cli.Usage, "", "%w", err)
	case (runs.IsBadArgument(err) || hasCode(err, "argument")) && strings.Contains(err.Error(), "field"):
		e.Refusal = Denied
		return cli.Errorf(cli.Failed, "upgrade the node of the pool", "%s runs on a node of an earlier release, which does not know %s: %w", e.Actor, flags, err)
	case errors.Is(err, cluster.ErrNoEndpoint), hasCode(err, "endpoint-not-found"):
		return cli.Errorf(cli.NotFound, flags+` need a pool with "protocol: lines", on a node of this release`, "%w", err)
	}
	return err
}
