// Package errtree reads errors that wrap very many others, or themselves. Nothing here recurses.
package errtree

import (
	"errors"
	"iter"
	"reflect"
	"strings"
	"time"
)

// Bounds of a tree. An error that wraps a new one each time it is asked, or whose parts double at each level, can be told
// from a finite one only by these. Package errors recurses, and its stack must fit into memory.
const (
	maxDepth = 1 << 20
	maxNodes = 1 << 26
)

// A level has the errors at one depth of a walk that are still to be visited.
type level struct {
	rest  []error
	depth int
}

// Walk yields err and all that it wraps, with their depths, in the order of [errors.As]. It skips what is below an error
// for which isLeaf, which may be nil, returns true. The sequence may be endless.
func Walk(err error, isLeaf func(error) bool) iter.Seq2[error, int] {
	return func(yield func(error, int) bool) {
		var open []level
		for next, depth := err, 0; next != nil || len(open) > 0; {
			if next == nil {
				last := &open[len(open)-1]
				next, depth = last.rest[0], last.depth
				if last.rest = last.rest[1:]; len(last.rest) == 0 {
					open = open[:len(open)-1]
				}
				continue
			}
			if !yield(next, depth) {
				return
			}
			var several []error
			if isLeaf != nil && isLeaf(next) {
				next = nil
			} else {
				several, next = unwrap(next)
			}
			depth++
			if len(several) > 0 {
				open = append(open, level{several, depth})
			}
		}
	}
}

// unwrap returns what err wraps directly, in one of its two results.
func unwrap(err error) (several []error, one error) {
	switch e := err.(type) { //nolint:errorlint // Walks the tree itself.
	case interface{ Unwrap() error }:
		return nil, e.Unwrap()
	case interface{ Unwrap() []error }:
		return e.Unwrap(), nil
	}
	return nil, nil
}

// Fits reports whether the tree of err has at most that many errors, and is at most that deep. It calls no method but
// Unwrap, because the others might follow a cycle.
func Fits(err error, nodes, depth int) bool {
	for _, d := range Walk(err, nil) {
		if nodes--; nodes < 0 || d > depth {
			return false
		}
	}
	return true
}

// IsFinite reports whether package errors can search err.
func IsFinite(err error) bool { return Fits(err, maxNodes, maxDepth) }

// Cut ends a text of which [Head] has left out the rest.
const Cut = "\n…"

// Head returns the text of the finite error err. If that has more than limit bytes, it returns only these, and [Cut].
//
// It does not ask a join for its text. For errors that were joined one by one, that takes quadratic time.
func Head(err error, limit int) string {
	var text strings.Builder
	separator := ""
	for e := range Walk(err, hasOwnText) {
		if !hasOwnText(e) {
			continue
		}
		text.WriteString(separator)
		separator = "\n"
		own := e.Error()
		room := max(0, limit-text.Len())
		if len(own) > room {
			return strings.ToValidUTF8(text.String()+own[:room], "") + Cut
		}
		text.WriteString(own)
	}
	return text.String()
}

// plainJoin is the type of the errors that [errors.Join] returns.
var plainJoin = reflect.TypeOf(errors.Join(errors.ErrUnsupported))

// A hint is a wrapper of package worker, such as that of NoRetry. It has the text of what it wraps.
type hint interface {
	RetryHint() (noRetry bool, delay time.Duration)
	Unwrap() error
}

// hasOwnText reports whether the text of err may be more than the lines of what it wraps.
func hasOwnText(err error) bool {
	_, isHint := err.(hint)
	return !isHint && reflect.TypeOf(err) != plainJoin
}
