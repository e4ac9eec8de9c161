// Package uncertain has the error for an answer that may be incomplete.
//
// A search of a cluster often succeeds in part: a node does not answer, or a registrar is still catching up. The search
// then returns what it found, together with an [*Error]. The caller may use those results, but must not conclude that
// anything else does not exist.
//
// Messages, stored records and HTTP documents carry the reason as text, in a field named Doubt. [Because] and [Reason]
// convert between the two forms.
package uncertain

import (
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
)

// An Error says why an answer may be incomplete. It matches [fault.ErrUnreachable], because asking again may help.
type Error struct{ reason error }

// Error returns the reason.
func (e *Error) Error() string { return e.reason.Error() }

// Unwrap returns the reason and [fault.ErrUnreachable].
func (e *Error) Unwrap() []error { return []error{e.reason, fault.ErrUnreachable} }

// Errorf returns an [*Error] whose reason is formatted as by [fmt.Errorf].
func Errorf(format string, args ...any) error { return &Error{fmt.Errorf(format, args...)} }

// Because decodes the field Doubt of a message. It returns an [*Error], or nil if reason is empty.
func Because(reason string) error {
	if reason == "" {
		return nil
	}
	return &Error{errors.New(reason)}
}

// Reason encodes err for the field Doubt of a message. It returns "" if err is nil.
func Reason(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
