package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// A Code is the exit code of a command. Scripts depend on the numbers: a code,
// once released, keeps its meaning.
type Code int

// The exit codes. See codes for their meanings.
const (
	OK          Code = 0
	Failed      Code = 1
	Usage       Code = 2
	NotFound    Code = 3
	Timeout     Code = 4
	Unreachable Code = 5
	Degraded    Code = 6
	Permission  Code = 7
	Hungup      Code = 129
	Interrupted Code = 130
	BrokenPipe  Code = 141
	Terminated  Code = 143
)

// codes is the specification that `help exit-codes` prints.
var codes = []struct {
	code    Code
	label   string // in JSON
	meaning string
}{
	{OK, "ok", "done; a server that was asked to stop and stopped in order also exits 0"},
	{Failed, "error", "something else went wrong"},
	{Usage, "usage", "unknown command, flag or value; nothing was tried"},
	{NotFound, "not_found", "nothing has that name"},
	{Timeout, "timeout", "no answer, or not what was waited for, in time"},
	{Unreachable, "unreachable", "no registrar is reachable, or no gateway, or a node that may have the work"},
	{Degraded, "degraded", "an answer came, but may be out of date (only with --require-fresh)"},
	{Permission, "permission", "not allowed, or a token is missing"},
	{Hungup, "hungup", "stopped by SIGHUP (its terminal is gone) before it was done"},
	{Interrupted, "interrupted", "stopped by SIGINT (Ctrl-C) before it was done"},
	{BrokenPipe, "broken_pipe", "the reader of its output has left, as head does; work that is no run was canceled"},
	{Terminated, "terminated", "stopped by SIGTERM before it was done"},
}

// String returns the label of c in JSON output.
func (c Code) String() string {
	for _, known := range codes {
		if known.code == c {
			return known.label
		}
	}
	return fmt.Sprintf("exit_%d", int(c))
}

// exitCodes returns the text of `help exit-codes`.
func exitCodes() string {
	var b strings.Builder
	b.WriteString("Every command exits with one of these codes. The word is the \"code\" of\nan error that is printed with -o json.\n\n")
	for _, c := range codes {
		fmt.Fprintf(&b, "  %3d  %-12s %s\n", int(c.code), c.label, c.meaning)
	}
	b.WriteString("\n\"tandem exec\" exits with the exit status of the program that it has run. If it\nfails itself, it prints an error, and exits with a code of this list or with\nthat of --error-code.\n")
	return b.String()
}

// An Error is an error with an exit code and a hint.
type Error struct {
	Code Code
	Err  error
	// Hint says what to do now, in one line. It may be empty. Print it through [Named].
	Hint string
}

// Errorf returns an error that exits with code and hints at what to do.
func Errorf(code Code, hint, format string, args ...any) *Error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...), Hint: hint}
}

// Error returns what went wrong, without the hint.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns what went wrong.
func (e *Error) Unwrap() error { return e.Err }

// silent is an error that the command has already reported.
type silent struct{ code Code }

// Error names the code.
func (s *silent) Error() string { return "exit " + s.code.String() }

// Silent returns an error that exits with code and prints nothing, for commands whose output already reports the
// failure. It returns nil if code is [OK].
func Silent(code Code) error {
	if code == OK {
		return nil
	}
	return &silent{code}
}

// HintUnreachable returns the hint for a cluster that does not answer.
func HintUnreachable() string {
	return IfTandem("see what is wrong with: tandem check; or check --realm", "is a registrar running there? start one with: tandem registrar start; or check --realm")
}

// explain converts err to an *Error. If err wraps none, the exit code is derived from its cause.
func explain(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return &Error{Code: e.Code, Err: err, Hint: e.Hint}
	}
	code, hint := Failed, ""
	switch {
	case errors.Is(err, fault.ErrUnreachable):
		code, hint = Unreachable, HintUnreachable()
	case errors.Is(err, fault.ErrNotFound):
		code = NotFound
	case errors.Is(err, context.DeadlineExceeded):
		code = Timeout
	case errors.Is(err, fs.ErrPermission):
		code = Permission
	}
	return &Error{Code: code, Err: err, Hint: hint}
}

// CodeOf returns the exit code of a command that fails with err.
func CodeOf(err error) Code { return explain(err).Code }

// WithCode returns err with another exit code.
func WithCode(code Code, err error) error {
	e := explain(err)
	e.Code = code
	return e
}

// WithHint returns err with one more hint.
func WithHint(err error, hint string) error {
	e := explain(err)
	if e.Hint != "" {
		hint = e.Hint + "; " + hint
	}
	e.Hint = hint
	return e
}

// line returns what went wrong, on one line.
func (e *Error) line() string { return oneLine(e.Error()) }

func oneLine(text string) string {
	return strings.Join(strings.Fields(strings.Map(Printable, text)), " ")
}

// print writes e for people, or for programs if asJSON is set.
func (e *Error) print(w io.Writer, asJSON bool) {
	message := e.line()
	hint, link := oneLine(Named(e.Hint)), linkOf(e.Err)
	if !asJSON {
		fmt.Fprintln(w, "error:", actorname.InText(message))
		if hint != "" {
			fmt.Fprintln(w, "  hint:", hint)
		}
		if link != "" {
			fmt.Fprint(w, "  ", LinkLine(link))
		}
		return
	}
	var body struct {
		Error struct {
			Code    string `json:"code"`
			Message string `json:"message"`
			Hint    string `json:"hint,omitempty"`
			Link    string `json:"link,omitempty"`
		} `json:"error"`
	}
	body.Error.Code = e.Code.String()
	body.Error.Message = message
	body.Error.Hint = hint
	body.Error.Link = link
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(body) // There is nowhere left to report to.
}
