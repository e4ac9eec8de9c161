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
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/transfer"
	"github.com/tandem-actors/tandem/internal/job/archive"
)

// progressFile says what has become of jobs. Each line has the key of a job, and then one of:
//
//	ok                     It has succeeded.
//	run RUN BATCH          It is queued as that run. RUN is zero while a gateway chooses the id.
//	sending REPEATS        That run is about to be sent, until the next "run". It repeats that one, or zero.
//	none                   It was certainly not queued.
//	unprinted              Its output is in its logs, and has not been printed.
//	kept                   Its output is that of its run, and has not been printed.
//	printed                Its output has been printed.
//	sent STAMPS CONTENT    What it has sent, see [transfer.Inputs].
//	row HASH               The line with which it has sent that.
//	ended TIME             The file had its success by then, without "sent" and "file".
//	file SUM BASE WAS SIZE TIME "PATH"   What it has fetched, see [transfer.Result].
//	had SUM BASE WAS SIZE TIME "PATH"    What it had fetched before it had to run again.
//
// Lines are appended, so kill -9 loses nothing, and "ok" is the last line of its write. A line that a crash of the
// machine has cut off is ignored, as is one of an unknown kind. Another format would get another name.
const progressFile = "progress-v1"

// A submission is a job that was started as a run.
type submission struct{ run, batch identity.UUID }

// A whereabouts says where the output of a job is. Its values are kinds of lines, except for printed.
type whereabouts string

const (
	printed whereabouts = ""
	inLogs  whereabouts = "unprinted"
	atRun   whereabouts = "kept"
)

// progress is what earlier commands have done.
type progress struct {
	succeeded map[key]bool
	submitted map[key]submission // Of jobs without a success.
	lastRun   map[key]submission // Of jobs with one.
	unprinted map[key]whereabouts
	ended     map[key]time.Time
	rows      map[key]key
	inputs    map[key]transfer.Inputs
	results   map[key][]transfer.Result
	fetchLog  *transfer.FetchLog
	latest    map[string]int         // For each fetched path, the number of its last line.
	sending   map[key]identity.UUID  // The submitted jobs that the cluster has not confirmed, and the runs that they repeat.
	named     map[identity.UUID]bool // All runs in the file.
}

// loadProgress reads the progress in dir, which need not exist.
func loadProgress(dir string) (*progress, error) {
	p := &progress{
		make(map[key]bool), make(map[key]submission), make(map[key]submission), make(map[key]whereabouts), make(map[key]time.Time), make(map[key]key),
		make(map[key]transfer.Inputs), make(map[key][]transfer.Result), transfer.NewFetchLog(), make(map[string]int),
		make(map[key]identity.UUID), make(map[identity.UUID]bool),
	}
	return p, readLines(dir, p.add)
}

// A progressLine is a line of the progress file.
type progressLine struct {
	number     int
	key        key
	kind, rest string
}

// readLines calls each for the lines of the progress file in dir that have a key.
func readLines(dir string, each func(progressLine)) error {
	f, err := os.Open(filepath.Join(dir, progressFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for in, l := bufio.NewReader(f), (progressLine{}); ; l.number++ {
		text, err := in.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if first, rest, _ := strings.Cut(strings.TrimSpace(text), " "); parseHex(first, l.key[:]) {
			l.kind, l.rest, _ = strings.Cut(rest, " ")
			each(l)
		}
	}
}

// parseHex reports whether text has exactly the digits for to, and fills it.
func parseHex(text string, to []byte) bool {
	if len(text) != hex.EncodedLen(len(to)) {
		return false
	}
	_, err := hex.Decode(to, []byte(text))
	return err == nil
}

// add adds one line, unless it is damaged.
func (p *progress) add(l progressLine) {
	first, second, _ := strings.Cut(l.rest, " ")
	k := l.key
	switch l.kind {
	case "ok":
		p.succeed(k)
	case "none":
		delete(p.submitted, k)
	case "run":
		if s := new(submission); s.run.UnmarshalText([]byte(first)) == nil && s.batch.UnmarshalText([]byte(second)) == nil {
			p.submitted[k], p.named[s.run] = *s, true
			delete(p.sending, k)
		}
	case "sending":
		if repeats := new(identity.UUID); repeats.UnmarshalText([]byte(first)) == nil {
			p.sending[k] = *repeats
		}
	case string(inLogs):
		p.unprinted[k] = inLogs
	case string(atRun):
		p.unprinted[k] = atRun
	case "printed":
		delete(p.unprinted, k)
	case "sent":
		content, err := hex.DecodeString(second)
		if in := (transfer.Inputs{Content: string(content)}); err == nil && parseHex(first, in.Stamps[:]) {
			p.inputs[k] = in
		}
	case "row":
		if row := new(key); parseHex(first, row[:]) {
			p.rows[k] = *row
		}
	case "ended":
		if nanoseconds, err := strconv.ParseInt(first, 10, 64); err == nil {
			p.ended[k] = time.Unix(0, nanoseconds)
		}
	case "file", "had":
		if r, ok := parseResult(l.rest); ok {
			p.fetchLog.Add(k, r)
			p.latest[r.Path] = l.number
			if l.kind == "file" {
				p.results[k] = append(p.results[k], r)
			}
		}
	}
}

func (p *progress) succeed(k key) {
	if s, ok := p.submitted[k]; ok {
		p.lastRun[k] = s
	}
	p.succeeded[k] = true
	delete(p.ended, k)
	delete(p.submitted, k)
}

// parseResult reads the rest of a line of the kind "file".
func parseResult(text string) (r transfer.Result, ok bool) {
	fields := strings.SplitN(text, " ", 6)
	if len(fields) < 6 {
		return r, false
	}
	for i, sum := range []*archive.Sum{&r.Sum, &r.Base, &r.Was} {
		if !parseHex(fields[i], sum[:]) {
			return r, false
		}
	}
	var errs [3]error
	r.Size, errs[0] = strconv.ParseInt(fields[3], 10, 64)
	r.ModTime, errs[1] = strconv.ParseInt(fields[4], 10, 64)
	r.Path, errs[2] = strconv.Unquote(strings.Clone(fields[5])) // The path must not keep its line in memory.
	return r, errors.Join(errs[:]...) == nil
}

// forget rewrites the progress file without the successes of jobs. If runsToo is set, their runs go, too. The results
// of these jobs stay known for as long as no other result has replaced them.
func (r *results) forget(p *progress, jobs map[key]bool, runsToo bool) error {
	path := filepath.Join(r.dir, progressFile)
	err := r.progress.Close() // Windows cannot replace an open file.
	r.progress = nil
	if err != nil {
		return err
	}
	err = statedir.ReplaceWith(path, 0o600, func(f *os.File) error {
		out := bufio.NewWriter(f)
		err := readLines(r.dir, func(l progressLine) {
			if l.kind == "file" && jobs[l.key] {
				l.kind = "had"
			}
			keeps := !jobs[l.key]
			switch l.kind {
			case "run", "sending", "none":
				keeps = keeps || !runsToo
			case "ended":
				keeps = keeps || !p.ended[l.key].IsZero()
			case "had":
				result, ok := parseResult(l.rest)
				keeps = ok && p.latest[result.Path] == l.number
			}
			if keeps {
				fmt.Fprintf(out, "%x %s\n", l.key[:], strings.TrimSpace(l.kind+" "+l.rest)) // Flush returns the error.
			}
		})
		return errors.Join(err, out.Flush())
	})
	if err == nil {
		r.progress, err = openLines(path, "", 0o600)
	}
	return err
}

// A success is what a later command must know of a job that has succeeded.
type success struct {
	output whereabouts
	inputs *transfer.Inputs // nil if the job has no files.
	row    key              // Zero if it sends none.
}

func (r *results) recordSuccess(k key, s success) error {
	var lines []byte
	if s.inputs != nil {
		lines = appendInputs(lines, k, *s.inputs)
	}
	if s.row != (key{}) {
		lines = fmt.Appendf(lines, "%x row %x\n", k[:], s.row[:])
	}
	if s.output != printed {
		lines = fmt.Appendf(lines, "%x %s\n", k[:], s.output)
	}
	_, err := r.progress.Write(fmt.Appendf(lines, "%x ok\n", k[:]))
	return err
}

func appendInputs(lines []byte, k key, in transfer.Inputs) []byte {
	return fmt.Appendf(lines, "%x sent %x %x\n", k[:], in.Stamps[:], in.Content)
}

func (r *results) recordInputs(k key, in transfer.Inputs) error {
	_, err := r.progress.Write(appendInputs(nil, k, in))
	return err
}

func (r *results) recordEnd(k key, end time.Time) error {
	_, err := fmt.Fprintf(r.progress, "%x ended %d\n", k[:], end.UnixNano())
	return err
}

func (r *results) recordOutput(k key, w whereabouts) error {
	if w == printed {
		w = "printed"
	}
	_, err := fmt.Fprintf(r.progress, "%x %s\n", k[:], w)
	return err
}

func (r *results) recordResult(job transfer.JobID, f transfer.Result) error {
	if _, err := fmt.Fprintf(r.progress, "%x file %x %x %x %d %d %q\n", job[:], f.Sum[:], f.Base[:], f.Was[:], f.Size, f.ModTime, f.Path); err != nil {
		return fmt.Errorf("write the logs: %v", err) //nolint:errorlint // The failure is not one of the fetched file.
	}
	return nil
}

func (r *results) recordSubmission(k key, s submission) error {
	_, err := fmt.Fprintf(r.progress, "%x run %v %v\n", k[:], s.run, s.batch)
	return err
}

// recordSending records that the run in s may have been sent, but is not confirmed. repeats is the earlier run that it
// repeats, or zero.
func (r *results) recordSending(k key, s submission, repeats identity.UUID) error {
	_, err := fmt.Fprintf(r.progress, "%x run %v %v\n%[1]x sending %[4]v\n", k[:], s.run, s.batch, repeats)
	return err
}

func (r *results) recordRefusal(k key) error {
	_, err := fmt.Fprintf(r.progress, "%x none\n", k[:])
	return err
}
