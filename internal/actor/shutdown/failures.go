package shutdown

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// Failures collects errors in the order in which they are added, without duplicates.
type Failures struct {
	errs []error
	seen map[any]bool // The keys of errs; see keyOf.
}

// A failure identifies an error that came from another actor: the same one may arrive over
// several contexts.
type failure struct {
	source      identity.UUID // The actor that failed, or the canceller.
	label, text string        // The error's type name, and its message or the cancel's reason.
	notes       string        // The error's notes as one string, since a slice cannot be part of a key.
	canceled    bool          // Keeps a cancel apart from a failure with the same text.
}

// keyOf returns a key that is the same for all errors that report the same failure. It is nil if
// err has none.
func keyOf(err error) any {
	switch e := err.(type) { //nolint:errorlint // A wrapper adds information, so it is no duplicate.
	case *fault.RemoteError:
		return failure{source: e.Source.UUID, label: e.Type, text: e.Message, notes: fmt.Sprint(e.Notes)}
	case *fault.TooSlow:
		return *e
	case *fault.Canceled:
		return failure{source: e.Canceller.UUID, text: e.Reason(), canceled: true}
	}
	// Any other error is its own key, unless it is not comparable, which would make the map panic.
	if reflect.ValueOf(err).Comparable() {
		return err
	}
	return nil
}

// joined is the type of error that [errors.Join] returns. It adds no information, so Add unpacks it.
var joined = reflect.TypeOf(errors.Join(fault.ErrClosed))

// Add adds err, or each error that is joined in it, unless it was added before. An error without a key is always
// added. err must not be nil.
func (f *Failures) Add(err error) {
	if reflect.TypeOf(err) == joined {
		for _, part := range err.(interface{ Unwrap() []error }).Unwrap() {
			f.Add(part)
		}
		return
	}
	if key := keyOf(err); key != nil {
		if f.seen[key] {
			return
		}
		if f.seen == nil {
			f.seen = make(map[any]bool)
		}
		f.seen[key] = true
	}
	f.errs = append(f.errs, err)
}

// Join returns the failures as one error. It leaves out cancels that were caused by another of the failures.
func (f *Failures) Join() error {
	var left []error
	for _, err := range f.errs {
		c, ok := fault.Cancellation(err)
		isCancelWithCause := ok && c != nil && c.Cause != nil
		if isCancelWithCause && f.seen[keyOf(root(c))] {
			continue
		}
		left = append(left, err)
	}
	return Join(left...)
}

// root returns the failure that began the chain of cancels that ends in c, or nil if the first cancel had no cause.
func root(c *fault.Canceled) error {
	for c.Cause != nil {
		next, ok := errors.AsType[*fault.Canceled](c.Cause)
		if !ok {
			return c.Cause
		}
		c = next
	}
	return nil
}
