package failures

import (
	"encoding/json"
	"path"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Cause has what the reason of a failed run lacks. Only its record has that, and only those who may read the run get
// it.
type Cause struct {
	Type string `json:"error_type,omitempty"` // Of the error of a function.
	Line string `json:"error_line,omitempty"` // What a program has printed about its failure.

	pattern string  // Line without the files that the program was given.
	given   slotSet // The words of the message that are in the arguments, which is a sign of a name.
}

// CauseOf returns the error type of a failed function, or the error line of a failed program. Only programs have an
// exit status. record may be nil.
func CauseOf(run *journal.Run, record *journal.RunRecord) (c Cause) {
	if record == nil {
		return c
	}
	// The texts are cloned so that a cached cause does not keep the whole output in memory.
	if run.Exit == nil {
		c.Type = strings.Clone(clipMessage(runs.RecordedEnd(*run, record).ErrorType))
	} else {
		c.Line = strings.Clone(errorLine(record.Output))
		c.pattern = withoutFiles(c.Line, record.Args)
	}
	k, _ := keyOf(run, c)
	c.given = shapeOf(k.pattern).foundIn(string(record.Args[:min(len(record.Args), maxSearchedArgs)]))
	return c
}

// maxSearchedArgs is how many bytes of the arguments are searched for the words of a message.
const maxSearchedArgs = 4096

// maxErrorLines is how many of the last lines of a program are searched for its error.
const maxErrorLines = 50

var (
	errorWords = lazy.Regexp(`(?i)error|exception|fatal|panic|fail|cannot|denied|invalid|not found|no such`)
	colors     = lazy.Regexp("\x1b\\[[0-?]*[ -/]*[@-~]")
	// summaries are last lines that say no more than the exit status.
	summaries = lazy.Regexp(`(?i)^(conversion failed!|execution halted|exit status \d+|make(\[\d+\])?: \*\*\*.*error \d+)$`)
)

// errorLine returns the line that most likely says why a program has failed: the last one that speaks of an error, and
// is not indented like a line of a stack trace. Without one, it returns the last line of the standard error.
func errorLine(output []journal.RunFrame) string {
	var stdout, stderr strings.Builder
	for _, f := range output {
		switch runs.Kind(f.Kind) {
		case runs.Stdout:
			stdout.Write(f.Data)
		case runs.Stderr:
			stderr.Write(f.Data)
		default:
		}
	}
	line, last := searchLines(stderr.String())
	// Standard error is empty. It may have been redirected to standard output, so search that.
	if last == "" {
		line, _ = searchLines(stdout.String())
	} else if line == "" {
		line = last
	}
	return clipMessage(line)
}

// searchLines scans the end of a program's output. found is the last line that mentions an error and is not indented
// like a stack trace. last is the last nonempty line. Generic summaries such as "exit status 1" count only if nothing
// precedes them.
func searchLines(text string) (found, last string) {
	lines := strings.FieldsFunc(colors().ReplaceAllString(text, ""), func(c rune) bool { return c == '\n' || c == '\r' })
	for _, line := range lines[max(0, len(lines)-maxErrorLines):] {
		trimmed := strings.TrimSpace(line)
		if trimmed == "" || summaries().MatchString(trimmed) && last != "" {
			continue
		}
		last = trimmed
		if strings.HasPrefix(line, trimmed) && errorWords().MatchString(line) {
			found = trimmed
		}
	}
	return found, last
}

// withoutFiles masks those arguments of a program in line that have a file extension, so that the same error for
// different files falls into one group. arguments is the run's stored JSON request.
func withoutFiles(line string, arguments []byte) string {
	var program struct{ Args []string }
	// If the arguments were not stored, decoding fails and nothing is masked.
	_ = json.Unmarshal(arguments, &program)
	for _, arg := range program.Args {
		if len(path.Ext(arg)) > 1 {
			line = strings.ReplaceAll(line, arg, "<path>")
		}
	}
	return line
}
