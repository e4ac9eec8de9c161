package fault

import (
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"sync"
)

// Cancellation reports whether err only means that something was canceled, and returns the first
// [*Canceled] in it, or nil if there is just a plain [context.Canceled]. If err also contains a
// failure, ok is false.
func Cancellation(err error) (c *Canceled, ok bool) {
	if _, failure := firstFailure(err, 0); err == nil || failure != nil {
		return nil, false
	}
	c, _ = errors.AsType[*Canceled](err)
	return c, true
}

// Told reports whether err, which is sent to other actors, only means a cancel, and returns its first [*Canceled], if
// any. It treats a plain [context.Canceled] with added text, such as "page 3: context canceled", as a failure. In that
// case only a part of the work was canceled, no actor asked to end all of it, and the text explains what happened.
func Told(err error) (c *Canceled, ok bool) {
	c, ok = Cancellation(err)
	return c, ok && (c != nil || !hasAddedText(err, 0))
}

// hasAddedText reports whether a wrapper in err adds text to the plain [context.Canceled] errors in it.
func hasAddedText(err error, depth int) bool {
	if isBare(err) {
		return false
	}
	inner := parts(err)
	addsText := reflect.TypeOf(err) != plainJoin && (len(inner) != 1 || err.Error() != inner[0].Error())
	if addsText || depth > maxDeep {
		return true
	}
	return slices.ContainsFunc(inner, func(part error) bool { return hasAddedText(part, depth+1) })
}

// IsCancellation reports whether err only means that its scope has ended because of cause: every part
// of it is cause or a plain [context.Canceled].
func IsCancellation(err, cause error) bool { return err != nil && onlyWraps(err, cause, 0) }

// onlyWraps reports whether every leaf of err's tree is cause or a plain [context.Canceled].
func onlyWraps(err, cause error, depth int) bool {
	if isBare(err) || same(err, cause) {
		return true
	}
	inner := parts(err)
	if len(inner) == 0 || depth > maxDeep {
		return false
	}
	for _, part := range inner {
		if !onlyWraps(part, cause, depth+1) {
			return false
		}
	}
	return true
}

// firstFailure returns the first part of err that is not a cancel, or nil. That part is err itself, unless
// err joins several errors. split reports whether the failure is a member of such a join.
func firstFailure(err error, depth int) (split bool, failure error) {
	if err == nil || isBare(err) || isCanceled(err) {
		return false, nil
	}
	inner := parts(err)
	switch {
	case len(inner) == 0 || depth > maxDeep:
		return false, err
	case len(inner) == 1:
		if split, failure = firstFailure(inner[0], depth+1); failure != nil && !split {
			failure = err
		}
		return split, failure
	}
	for _, part := range inner {
		if _, failure = firstFailure(part, depth+1); failure != nil {
			return true, failure
		}
	}
	return false, nil
}

// isBare reports whether err is [context.Canceled] or the error that package net returns instead
// when a dial is canceled. Other errors that match context.Canceled, such as that of a signal, give
// a reason.
func isBare(err error) bool {
	return err == context.Canceled || err == netCanceled() //nolint:errorlint // Must not unwrap.
}

// netCanceled returns the unexported error with which package net reports a canceled dial. The only way to
// get that error is to dial with a canceled context.
var netCanceled = sync.OnceValue(func() error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:1") // No connection is attempted.
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	return context.Canceled
})

// isCanceled reports whether err itself is a [*Canceled], without unwrapping it.
func isCanceled(err error) bool {
	_, ok := err.(*Canceled) //nolint:errorlint // Must not unwrap.
	return ok
}

// parts returns what err directly wraps, without nils: several errors if it joins them. An error
// from the wire has no parts, because it is a cancel or a failure as a whole.
func parts(err error) (inner []error) {
	switch e := err.(type) { //nolint:errorlint // Must not unwrap.
	case *Canceled, *RemoteError:
	case interface{ Unwrap() error }:
		if u := e.Unwrap(); u != nil {
			return []error{u}
		}
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			if part != nil {
				inner = append(inner, part)
			}
		}
	}
	return inner
}

// same reports whether a and b are the same value. Not every error can be compared.
func same(a, b error) bool {
	return reflect.ValueOf(a).Comparable() && a == b //nolint:errorlint // Compares identity.
}
