package transfer

import "github.com/tandem-actors/tandem/internal/job/archive"

// A verdict says what becomes of a fetched file or link.
type verdict int

const (
	write    verdict = iota // It takes the name.
	leave                   // It is no result, and the name stays as it is.
	setAside                // It takes the name, and the local file gets another one.

	// With the following, it gets another name, and the fetch fails.
	changedHere
	collides
	leadsNowhere
	isOccupied
	isNoDirectory
)

// none is the Sum of a file that does not exist.
var none archive.Sum

// facts are all that a verdict depends on.
type facts struct {
	fetched, sent, local archive.Sum // The contents of the name: after the job, before it, and here.

	isRetouched bool // The job has changed the time or the permissions.
	isBroken    bool // It is a link that leads to nothing of the job.
	wantsCopy   bool // The user has named this path, or another directory than the current one.
	isHome      bool // It was sent from the path to which it is fetched.
	isNamed     bool // The user has sent it by its own name, not in a directory.

	localIsLink    bool
	localIsSpecial bool // A directory, a named pipe or the like has the name.
	isRecent       bool // The local file has changed since the command began.
	isAfterEnd     bool // It has changed since the job succeeded, whose results were not recorded.

	last   *Result // What the batch has fetched to the name before, or nil.
	isHeld bool    // That is the result of another job, which stands.
}

// isNoResult reports whether the entry is left whatever the local name has.
func (f *facts) isNoResult() bool {
	return f.isAsSent() && (f.isHome || !f.wantsCopy)
}

// isAsSent reports whether the job has changed neither the content of the entry, nor its time or permissions.
func (f *facts) isAsSent() bool { return f.fetched == f.sent && !f.isRetouched }

// isLast reports whether the local file is what the batch has fetched.
func (f *facts) isLast() bool { return f.last != nil && f.local == f.last.Sum }

// isEdited reports whether the local file has an edit that the batch knows of, see F5. A file that the job is sent
// by name and changes in place is meant to be edited, and the job has had the edit.
func (f *facts) isEdited() bool {
	switch {
	case f.localIsLink:
		return false
	case f.last == nil:
		return f.isAfterEnd && !f.isNamed
	case f.isLast() || f.local == f.last.Was:
		return false
	}
	return !f.isHome || !f.isNamed || f.last.Sum == none
}

// verdict decides what becomes of the fetched entry, so that neither a local edit nor the result of another job is
// overwritten unnoticed (F1 to F5).
func (f *facts) verdict() verdict {
	isUntouched := f.fetched == f.sent
	wasSentOtherResult := f.isHeld && f.local == f.sent
	hasChanged := f.isRecent && !f.isLast()
	if f.isHome && !f.localIsLink { // This needs no clock.
		hasChanged = f.local != f.sent
	}
	switch {
	case f.isNoResult():
		return leave
	case f.local == none, f.local == f.fetched:
		return write
	case f.isAsSent() && f.isHeld && f.last.Base == f.sent: // The other job has changed this very file.
		return leave
	case isUntouched && f.isHeld && f.isLast():
		return collides
	case isUntouched && (f.isHome || hasChanged):
		return leave
	case f.localIsSpecial:
		return isOccupied
	case f.isBroken:
		return leadsNowhere
	case wasSentOtherResult && (f.isNamed || f.last.isCopy()): // The job has built on it.
		return write
	case f.isHeld:
		return collides
	case hasChanged:
		return changedHere
	case f.isEdited():
		return setAside
	}
	return write
}

// result returns what the batch knows of the name after the verdict write, setAside or changedHere.
func (f *facts) result(v verdict) Result {
	base := f.sent
	if f.fetched == f.sent && f.isRetouched { // The job has written it, so it is no copy.
		base = none
	}
	switch {
	case v == changedHere && f.last == nil:
		return Result{Was: f.sent}
	case v == changedHere:
		return Result{Was: f.last.Was}
	case f.isLast() && f.local == f.fetched && !f.last.isCopy():
		return Result{Sum: f.fetched, Base: f.last.Base, Was: f.last.Was}
	case f.isLast(), v == setAside && f.last != nil && f.last.Was == none:
		return Result{Sum: f.fetched, Base: base, Was: f.last.Was}
	}
	return Result{Sum: f.fetched, Base: base, Was: f.local}
}
