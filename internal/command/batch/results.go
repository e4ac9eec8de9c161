package batch

import (
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// joblogHeader names the columns of the job log of GNU parallel.
const joblogHeader = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n"

// ownNames matches the names of the files in a directory of results.
var ownNames = lazy.Regexp(`^(` + progressFile + `.*|joblog|.*_[0-9a-f]{12}\.(out|err))$`)

const hintResults = "give --results a directory that you can write to"

// DefaultDir returns the directory for the results of the batches of t that share the texts of scope, such as the
// cluster and the name of the list.
func DefaultDir(t *Template, scope ...string) (string, error) {
	state, err := stateDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(state, "batches", fileName(t.Job.Actor, hash(scope, t.identity()))), nil
}

// stateDir returns the user's directory for the state of all commands.
func stateDir() (string, error) {
	base := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(base) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", cli.Errorf(cli.Failed, hintResults, "no place for the logs of the jobs: %w", err)
		}
		base = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(base, "tandem"), nil
}

// fileName returns a name that shows people the end of text, and that k makes unique. It is valid on all systems.
func fileName(text string, k key) string {
	const maxRunes = 40
	runes := []rune(baseName(strings.TrimRight(text, "/")))
	runes = runes[max(0, len(runes)-maxRunes):]
	for i, r := range runes {
		isInnerHyphen := r == '-' && i > 0 // A leading one would look like a flag.
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && !isInnerHyphen {
			runes[i] = '_'
		}
	}
	return string(runes) + "_" + hex.EncodeToString(k[:6])
}

// results is the directory in which a batch keeps its progress and its logs. It is safe for concurrent use.
type results struct {
	dir              string
	isNew            bool // No earlier command has used dir.
	lock             io.Closer
	progress, joblog *os.File
}

// openResults claims dir for this process. joblog is the path of the job log, or "" for one in dir.
func openResults(dir, joblog string) (_ *results, err error) {
	_, err = os.Stat(dir)
	r := &results{dir: dir, isNew: errors.Is(err, fs.ErrNotExist)}
	state, err := statedir.Open(dir)
	if own, _ := stateDir(); err == nil && filepath.Dir(dir) == filepath.Join(own, "batches") { // Results elsewhere are the user's.
		err = statedir.KeepOutOfGit(own)
	}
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
	if r.joblog, err = openLines(joblog, joblogHeader, 0o666); err == nil {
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
	if info.Size() > 0 {
		last := make([]byte, 1)
		if _, err := f.ReadAt(last, info.Size()-1); err != nil || last[0] == '\n' {
			return f, err
		}
		header = "\n"
	}
	_, err = f.WriteString(header)
	return f, err
}

func (r *results) close() (err error) {
	for _, f := range []*os.File{r.progress, r.joblog} {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return errors.Join(err, r.lock.Close())
}
