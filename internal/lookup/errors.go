package lookup

import (
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// ErrNotRunning is the result of a cancel that found nothing that the client may know of.
var ErrNotRunning error = &missingError{"nothing that runs has this id"}

// A missingError says that a complete search found nothing. It matches [fault.ErrNotFound].
type missingError struct{ text string }

func missingf(format string, args ...any) error { return &missingError{fmt.Sprintf(format, args...)} }

func (e *missingError) Error() string { return e.text }
func (*missingError) Unwrap() error   { return fault.ErrNotFound }

// A HiddenMatchesError says that an id fits several things. It does not name them, because they may belong to others.
type HiddenMatchesError struct{ ID string }

// Error names only the digits that the client gave.
func (e *HiddenMatchesError) Error() string { return fmt.Sprintf("%q fits several ids", e.ID) }

// A NotOwnError refuses a request for the work of another owner.
type NotOwnError struct {
	Owner string // The client's own owner.
}

// Error says whose work the client may use.
func (e *NotOwnError) Error() string {
	return "this token may do that only with the work of " + e.Owner
}

func isAny(error) bool                { return true }
func isAmbiguous(err error) bool      { return errors.As(err, new(*journal.AmbiguousError)) }
func isAmbiguousBatch(err error) bool { return errors.Is(err, batches.ErrAmbiguous) }
func hasHiddenMatches(err error) bool { return errors.As(err, new(*HiddenMatchesError)) }
func isMisuse(err error) bool         { return errors.Is(err, fault.ErrMisuse) }
func isNotOwn(err error) bool         { return errors.As(err, new(*NotOwnError)) }
func isMissing(err error) bool        { return errors.As(err, new(*missingError)) }
func isNotFound(err error) bool       { return errors.Is(err, fault.ErrNotFound) }
func isUnknown(err error) bool        { return errors.As(err, new(*journal.UnknownError)) }
func isUnknownRun(err error) bool     { return errors.As(err, new(*runs.UnknownError)) }
func isUnknownBatch(err error) bool   { return errors.Is(err, batches.ErrUnknown) }
func isNotQueued(err error) bool      { return errors.Is(err, batches.ErrNotQueued) }
func isNotKept(err error) bool        { return errors.As(err, new(*runs.NotKeptError)) }
func isInvalid(err error) bool        { return errors.Is(err, batches.ErrInvalid) }
func isBusy(err error) bool           { return errors.Is(err, fault.ErrBusy) }
func isSilent(err error) bool         { return errors.As(err, new(*runs.SilentError)) }
func isLinkLost(err error) bool       { return errors.As(err, new(*cluster.LinkLost)) }
func isUnreachable(err error) bool    { return errors.Is(err, fault.ErrUnreachable) }

// isCutOff reports whether the node of a run has answered that it cannot reach the registrars.
func isCutOff(err error) bool { return isUnreachable(err) && errors.As(err, new(*fault.RemoteError)) }

// mayExist reports whether a registrar knows nothing of an id, but may lack records.
func mayExist(err error) bool { return isNotFound(err) && isUnreachable(err) }
