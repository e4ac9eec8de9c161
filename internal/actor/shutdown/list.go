package shutdown

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// MaxListed is how many errors [List] shows.
	//
	// Limit (go): Failures that an error of `Drain` or `Close` lists: {}, each with up to {maxListedText} characters. The
	// others are counted.
	MaxListed     = 10
	maxListedText = 500
)

// List returns a text of bounded size, with a line for each of the first errors. total is how many there were.
func List(errs []error, total int) string {
	var lines []string
	for _, err := range errs[:min(len(errs), MaxListed)] {
		lines = append(lines, fmt.Sprintf("%.*v", maxListedText, err))
	}
	if more := total - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "\n")
}

// Abridge returns an error that matches all that err does. If err joins many errors, its text lists only the first.
func Abridge(err error) error {
	if parts := Split(err); len(parts) > MaxListed {
		return &abridgedError{parts}
	}
	return err
}

type abridgedError struct{ parts []error }

// Error lists the first parts.
func (e *abridgedError) Error() string { return List(e.parts, len(e.parts)) }

// Unwrap returns all parts.
func (e *abridgedError) Unwrap() []error { return e.parts }

// Split undoes [Join], and drops duplicates. err may be nil.
func Split(err error) []error {
	var f Failures
	if err != nil {
		f.Add(err)
	}
	return f.errs
}

// Without returns err without the joined errors that drop selects, or nil if none is left.
func Without(err error, drop func(error) bool) error {
	return Join(slices.DeleteFunc(Split(err), drop)...)
}
