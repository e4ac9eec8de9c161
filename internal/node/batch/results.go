package batch

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/statedir"
)

// progressFile says which jobs need not run again. Each line has the key of a job and then "ok", or "run" with the ids
// of a run and its batch. The id of the run is zero in a line that is written just before the job is queued, and
// "none" follows if it certainly was not. Lines are only appended, each by one write, so kill -9 loses nothing. A line
// that a crash of the machine has cut off is ignored, as is one of an unknown kind. Another format would get another name.
const progressFile = "progress-v1"

// joblogHeader names the columns of the job log of GNU parallel.
const joblogHeader = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n"

const hintResults = "give --results a directory that you can write to"

// DefaultDir returns the directory for the results of the batches of t that share the texts of scope, such as the
// cluster and the name of the list.
func DefaultDir(t *Template, scope ...string) (string, error) {
	base := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(base) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", cli.Errorf(cli.Failed, hintResults, "no place for the logs of the jobs: %w", err)
		}
		base = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(base, "tandem", "batches", fileName(t.Job.Actor, hash(scope, t.identity()))), nil
}

// fileName returns a name that shows people the end of text, and that k makes unique. It is valid on all systems.
func fileName(text string, k key) string {
	const maxRunes = 40
	runes := []rune(baseName(strings.TrimRight(text, "/")))
	runes = runes[max(0, len(runes)-maxRunes):]
	for i, r := range runes {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && (i == 0 || r != '-') {
			runes[i] = '_'
		}
	}
	return string(runes) + "_" + hex.EncodeToString(k[:6])
}

// A submission is a job that was started as a run.
type submission struct{ run, batch identity.UUID }

// progress is what earlier commands have done.
type progress struct {
	succeeded map[key]bool
	submitted map[key]submission
}

// loadProgress reads the progress in dir, which need not exist.
func loadProgress(dir string) (progress, error) {
	p := progress{make(map[key]bool), make(map[key]submission)}
	f, err := os.Open(filepath.Join(dir, progressFile))
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err != nil {
		return p, err
	}
	defer f.Close()
	for in := bufio.NewReader(f); ; {
		line, err := in.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return p, nil
		}
		if err != nil {
			return p, err
		}
		p.add(strings.Fields(line))
	}
}

// add adds one line of the progress file, unless it is damaged.
func (p progress) add(fields []string) {
	var k key
	if len(fields) < 2 || len(fields[0]) != hex.EncodedLen(len(k)) {
		return
	}
	if _, err := hex.Decode(k[:], []byte(fields[0])); err != nil {
		return
	}
	var s submission
	switch {
	case len(fields) == 2 && fields[1] == "ok":
		p.succeeded[k] = true
		delete(p.submitted, k)
	case len(fields) == 2 && fields[1] == "none":
		delete(p.submitted, k)
	case len(fields) == 4 && fields[1] == "run" && s.run.UnmarshalText([]byte(fields[2])) == nil && s.batch.UnmarshalText([]byte(fields[3])) == nil:
		p.submitted[k] = s
	}
}

// results is the directory in which a batch keeps its progress and its logs. It is safe for concurrent use.
type results struct {
	dir              string
	isNew            bool // No earlier command has used dir.
	lock             io.Closer
	progress, joblog *os.File
}

// openResults claims dir for this process. joblog is the path of the job log, or "" for one in dir. If again is set,
// it forgets the progress so far.
func openResults(dir, joblog string, again bool) (_ *results, err error) {
	_, err = os.Stat(dir)
	r := &results{dir: dir, isNew: errors.Is(err, fs.ErrNotExist)}
	state, err := statedir.Open(dir)
	if err == nil {
		r.lock, err = state.File(progressFile).Lock()
	}
	if errors.Is(err, statedir.ErrInUse) {
		return nil, cli.Errorf(cli.Failed, "wait for its end; or, for a different list, give --results another directory", "another command runs this batch: it uses %s", dir)
	}
	if err != nil {
		return nil, cli.Errorf(cli.Failed, hintResults, "%w", err)
	}
	if joblog == "" {
		joblog = filepath.Join(dir, "joblog")
	}
	if r.joblog, err = openLines(joblog, joblogHeader, 0o666); err == nil && again {
		if err = os.Remove(filepath.Join(dir, progressFile)); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	if err == nil {
		r.progress, err = openLines(filepath.Join(dir, progressFile), "", 0o600)
	}
	if err != nil {
		_ = r.close() // Nothing of value was written.
		return nil, cli.Errorf(cli.Failed, "check --results and --joblog", "%w", err)
	}
	return r, nil
}

// openLines opens a file for appending lines. A new file gets header, and a last line that was cut off gets its end.
func openLines(path, header string, mode fs.FileMode) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, mode)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return f, err
	}
	if last := make([]byte, 1); info.Size() > 0 {
		if _, err := f.ReadAt(last, info.Size()-1); err != nil || last[0] == '\n' {
			return f, err
		}
		header = "\n"
	}
	_, err = f.WriteString(header)
	return f, err
}

func (r *results) recordSuccess(k key) error {
	_, err := fmt.Fprintf(r.progress, "%x ok\n", k[:])
	return err
}

func (r *results) recordSubmission(k key, s submission) error {
	_, err := fmt.Fprintf(r.progress, "%x run %v %v\n", k[:], s.run, s.batch)
	return err
}

func (r *results) recordRefusal(k key) error {
	_, err := fmt.Fprintf(r.progress, "%x none\n", k[:])
	return err
}

func (r *results) close() (err error) {
	for _, f := range []*os.File{r.progress, r.joblog} {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return errors.Join(err, r.lock.Close())
}

// maxHeld is how many bytes of an output stay in memory, so that they need not be read again to be printed.
const maxHeld = 32 << 10

// An output is the file with the standard output or the standard error of a job. The first write creates it.
type output struct {
	path string
	file *os.File
	size int64
	held []byte // All of the output, or nil.
	err  error  // The first failure of the file.
}

// Write implements [io.Writer].
func (o *output) Write(data []byte) (n int, err error) {
	if o.create(); o.err != nil {
		return 0, o.err
	}
	n, o.err = o.file.Write(data)
	if o.size += int64(n); o.size <= maxHeld {
		o.held = append(o.held, data[:n]...)
	} else {
		o.held = nil
	}
	return n, o.err
}

// create creates the file, unless that has been tried.
func (o *output) create() {
	if o.file == nil && o.err == nil {
		o.file, o.err = os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	}
}

// close closes the file, and returns its first failure.
func (o *output) close() error {
	if o.file != nil {
		o.err, o.file = errors.Join(o.err, o.file.Close()), nil
	}
	return o.err
}

// copyTo writes the output, which has been closed, to w.
func (o *output) copyTo(w io.Writer) error {
	if o.size == 0 {
		return nil
	}
	if o.held != nil {
		_, err := w.Write(o.held)
		return err
	}
	f, err := os.Open(o.path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyN(w, f, o.size)
	return err
}
