package cli

import "github.com/tandem-actors/tandem/internal/user/usererr"

// Nodes and servers return the same errors as commands, but must not import this package. So package usererr defines
// them, and this file repeats the names that nearly every command needs.

// A Code is the exit code of a command.
type Code = usererr.Code

// The exit codes.
const (
	OK          = usererr.OK
	Failed      = usererr.Failed
	Usage       = usererr.Usage
	NotFound    = usererr.NotFound
	Timeout     = usererr.Timeout
	Unreachable = usererr.Unreachable
	Degraded    = usererr.Degraded
	Permission  = usererr.Permission
	Hungup      = usererr.Hungup
	Interrupted = usererr.Interrupted
	BrokenPipe  = usererr.BrokenPipe
	Terminated  = usererr.Terminated
)

// An Error is an error with an exit code and a hint. Print the hint through [Named].
type Error = usererr.Error

// Errorf returns an error that exits with code and hints at what to do.
func Errorf(code Code, hint, format string, args ...any) *Error {
	return usererr.Errorf(code, hint, format, args...)
}

// Quote quotes words for a shell and joins them with spaces.
func Quote(words ...string) string { return usererr.Quote(words...) }

// Verbatim marks a user's text within a hint, so that [Named] does not change it.
func Verbatim(text string) string { return usererr.Verbatim(text) }
