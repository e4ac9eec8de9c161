package remote

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/transfer"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
)

// fileStreams connects the files of a job with its streams.
type fileStreams struct {
	*transfer.Files // nil if the job has none.
	progress        progress

	unpack    func(io.Reader) // Stores the results; nil if none are wanted.
	results   *io.PipeWriter  // To the goroutine that unpacks; nil before the first byte.
	unpacking sync.WaitGroup
	fetched   transfer.Fetched // Valid after unpacking, like failure.
	failure   error
}

// NeedsPool reports whether the job has something that only a pool of programs takes, and must allow.
func (j *Job) NeedsPool() bool { return len(j.Env)+len(j.Dir)+len(j.Send)+len(j.Fetch) > 0 }

// Plan checks the paths of the job.
func (j *Job) Plan() (*transfer.Plan, error) {
	return transfer.NewPlan(transfer.Paths{Send: j.Send, Exclude: j.Exclude, Fetch: j.Fetch, Into: j.Into, Dir: j.Dir, Filled: j.Filled})
}

// prepareFiles checks the files of the job, and gives the job the paths that its program finds. Unless it fails, the
// caller calls finishFiles.
func (e *execution) prepareFiles(ctx context.Context) error {
	if len(e.Dir)+len(e.Send)+len(e.Fetch) == 0 {
		return nil
	}
	t := &e.files
	plan, err := e.Plan()
	if err == nil {
		t.Files, err = transfer.Open(ctx, plan, e.FetchLog, e.Key, e.Stderr)
	}
	if err != nil {
		return err
	}
	e.Dir = plan.Dir
	e.Fetch = plan.Fetch
	e.Args = slices.Clone(e.Args)
	e.Env = maps.Clone(e.Env)
	for i, arg := range e.Args {
		e.Args[i] = plan.Rewrite(arg)
	}
	for name, text := range e.Env {
		e.Env[name] = plan.Rewrite(text)
	}
	t.progress.to = e.Progress
	if len(e.Fetch) > 0 {
		t.unpack = func(r io.Reader) { t.fetched, t.failure = t.Fetch(ctx, r) }
	}
	return nil
}

// sendFiles sends the archive with which the input of the program begins.
func (e *execution) sendFiles(send func(job.Input) error) error {
	t := &e.files
	defer t.progress.hide()
	t.progress.begin("sending", t.Size)
	out := &chunker{send: send, progress: &t.progress}
	if err := t.Send(context.Background(), out); err != nil { // send fails when the job ends.
		return cmp.Or(out.err, err)
	}
	return out.flush()
}

// A chunker sends what is written to it as full messages of input.
type chunker struct {
	send     func(job.Input) error
	progress *progress
	data     []byte
	err      error // The first error of send.
}

func (c *chunker) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0 && c.err == nil; {
		n := min(len(rest), maxInput-len(c.data))
		c.data, rest = append(c.data, rest[:n]...), rest[n:]
		if len(c.data) == maxInput {
			_ = c.flush() // It is kept in err.
		}
	}
	return len(p), c.err
}

func (c *chunker) flush() error {
	if len(c.data) > 0 && c.err == nil {
		c.progress.add(len(c.data))
		c.data, c.err = nil, c.send(job.Input{Bytes: c.data}) // send retains the slice, so it cannot be reused.
	}
	return c.err
}

// errAfterArchive is the error for fetched bytes that belong to no archive.
var errAfterArchive = errors.New("the pool has sent more than was asked for")

// receive unpacks a part of the archive with the results.
func (t *fileStreams) receive(data []byte) error {
	if t.unpack == nil {
		return errAfterArchive
	}
	if t.results == nil {
		r, w := io.Pipe()
		t.results = w
		t.progress.begin("fetching", 0)
		t.unpacking.Go(func() { // Ends with the archive, or when finishFiles closes the pipe.
			in := bufio.NewReaderSize(r, maxInput) // Otherwise each header would wake the writer.
			t.unpack(in)
			if t.failure == nil && in.Buffered() > 0 {
				t.failure = errAfterArchive
			}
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
	if t.results != nil {
		_ = t.results.Close() // It cannot fail.
		t.unpacking.Wait()
	} else if t.unpack != nil {
		t.failure = errors.New("the pool has sent no files")
	}
	if t.Files != nil {
		e.Inputs = t.Inputs()
		for _, line := range t.fetched.Warnings {
			fmt.Fprint(e.Stderr, cli.Text("warning: "+line))
		}
		t.Close()
	}
	switch {
	case err != nil && e.NeedsPool():
		err = e.explainFiles(err)
	case err == nil && t.failure != nil:
		err = fmt.Errorf("--fetch: %w", t.failure)
	}
	problems := []error{t.fetched.Conflict}
	if err == nil && len(t.fetched.Missing) > 0 {
		problems = append(problems, e.errMissing())
	}
	for _, problem := range problems {
		if problem != nil && err == nil && e.Exit.Status == 0 {
			err = problem
		} else if problem != nil { // The first failure says more.
			fmt.Fprint(e.Stderr, cli.Text("warning: "+problem.Error()))
		}
	}
	return err
}

// errMissing returns the error for patterns that have selected nothing.
func (e *execution) errMissing() error {
	patterns := cli.Quote(e.files.fetched.Missing...)
	if e.Exit.Status != 0 {
		if i := slices.IndexFunc(e.Args, isLocalFile); i >= 0 && len(e.Send) == 0 {
			patterns += fmt.Sprintf("; if the program needs your file %s, add --send", cli.Quote(e.Args[i]))
		}
		return errors.New("--fetch: nothing matches " + patterns)
	}
	return cli.Errorf(cli.Failed, "paths begin at the job's scratch directory, also with --dir, and do not lead through links",
		"--fetch: the program has succeeded, but nothing matches %s", patterns)
}

// isLocalFile reports whether arg is the relative path of a file on this machine.
func isLocalFile(arg string) bool {
	info, err := os.Stat(arg)
	return err == nil && info.Mode().IsRegular() && !filepath.IsAbs(arg)
}

// explainFiles corrects the hint of an error of a job with variables, a directory or files.
func (e *execution) explainFiles(err error) error {
	const flags = "--env, --dir, --send and --fetch"
	switch {
	case job.IsNotAllowed(err), hasCode(err, job.CodeNotAllowed):
		return cli.Errorf(cli.Permission, "a pool must allow its caller, and each of "+flags, "%w", err)
	case pool.IsBadRequest(err), hasCode(err, job.CodeBadRequest):
		return cli.Errorf(cli.Usage, "", "%w", err)
	case errors.Is(err, cluster.ErrNoEndpoint), hasCode(err, job.CodeEndpointNotFound):
		return cli.Errorf(cli.NotFound, flags+` need a pool with "protocol: lines"`, "%w", err)
	}
	return err
}
