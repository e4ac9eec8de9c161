package fault

import (
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/errtree"
)

// A shortened stands for a finite error whose tree is too large for the walks of this package. It has the beginning of
// that error's text, and matches all that the error matches, so that a wish such as worker.NoRetry holds.
type shortened struct {
	whole   error
	text    string
	leaves  []error // The first ones, and among them a failure if whole has any.
	dropped int     // How many other leaves whole has.
}

// newShortened returns what stands for whole.
func newShortened(whole error) *shortened {
	s := &shortened{whole: whole, text: errtree.Head(whole, maxText-len(errtree.Cut))}
	hasFailure := false
	for e := range errtree.Walk(whole, isLeaf) {
		if !isLeaf(e) {
			continue
		}
		isFailure := !isBare(e) && !isCanceled(e)
		isWanted := len(s.leaves) < maxMembers || isFailure && !hasFailure
		if !isWanted || !errtree.Fits(e, maxNodes/(2*maxMembers), maxDeep/2) {
			s.dropped++
			continue
		}
		s.leaves = append(s.leaves, e)
		hasFailure = hasFailure || isFailure
	}
	s.leaves = slices.Clip(s.leaves)
	return s
}

// isLeaf reports whether err has no [parts]. Unlike these, it takes no longer for a wide join.
func isLeaf(err error) bool {
	switch e := err.(type) { //nolint:errorlint // Must not unwrap.
	case *Canceled, *RemoteError:
	case interface{ Unwrap() error }:
		return e.Unwrap() == nil
	case interface{ Unwrap() []error }:
		return len(e.Unwrap()) == 0
	}
	return true
}

// Error returns the beginning of the text.
func (s *shortened) Error() string { return s.text }

// Unwrap returns the leaves that are kept.
func (s *shortened) Unwrap() []error { return s.leaves }

// Is searches the whole error.
func (s *shortened) Is(target error) bool { return errors.Is(s.whole, target) }

// As searches the whole error.
func (s *shortened) As(target any) bool { return errors.As(s.whole, target) }
