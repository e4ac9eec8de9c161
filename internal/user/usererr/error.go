// Package usererr has the errors that a user can act on. Each has a hint that says what to do, and a code that says what
// kind of failure it is. Commands print the hint and exit with the code.
package usererr

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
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

// CodeTable returns a line for each exit code, with its label and meaning.
func CodeTable() string {
	var b strings.Builder
	for _, c := range codes {
		fmt.Fprintf(&b, "  %3d  %-12s %s\n", int(c.code), c.label, c.meaning)
	}
	return b.String()
}

// An Error is an error with an exit code and a hint.
type Error struct {
	Code Code
	Err  error
	// Hint says what to do now, in one line. It may be empty. It names commands as "tandem cancel".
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

// HintOS adds a hint and an exit code to an error of the operating system. It returns nil if err is nil.
func HintOS(err error, hint string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return Errorf(Permission, hint, "%w", err)
	default:
		return Errorf(Failed, hint, "%w", err)
	}
}
