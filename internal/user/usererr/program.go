package usererr

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/fault"
)

// ForProgram returns err as the Go library gives it to programs, which know neither exit codes nor flags. The text ends with
// the hint, and the error matches the value of package fault for its code. Other errors than an [*Error] stay as they are.
func ForProgram(err error) error {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	if e.Hint != "" {
		fields := strings.NewReplacer("--state-dir", "StateDir", "--keys", "Keys", "--nats-creds", "Credentials")
		advice, _, _ := strings.Cut(e.Hint, ": tandem ") // A command keeps its flags.
		err = fmt.Errorf("%w (%s%s)", err, fields.Replace(advice), e.Hint[len(advice):])
	}
	return Mark(err, map[Code]error{Permission: fault.ErrDenied, Unreachable: fault.ErrUnreachable, Usage: fault.ErrMisuse}[e.Code])
}

// Mark returns an error that has the text of err, and also matches kind, unless that is nil.
func Mark(err, kind error) error { return &markedError{err, kind} }

type markedError struct{ err, kind error }

// Error returns the text of the cause.
func (e *markedError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *markedError) Unwrap() error { return e.err }

// Is reports whether target is the kind of e.
func (e *markedError) Is(target error) bool { return errors.Is(e.kind, target) }
