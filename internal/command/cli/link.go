package cli

import (
	"errors"
	"fmt"
	"io"
)

// LinkLine returns the line that shows a link to the dashboard, or "" if link is empty.
func LinkLine(link string) string {
	if link == "" {
		return ""
	}
	return "link: " + link + "\n"
}

// PrintLink writes the line for link to stderr, unless o is for programs, which get the link as a member, or has only names.
func (o *Output) PrintLink(stderr io.Writer, link string) {
	if !o.forPrograms && o.format != "name" {
		fmt.Fprint(stderr, LinkLine(link))
	}
}

// A linkedError is an error of work that has a page in the dashboard.
type linkedError struct {
	error
	link string
}

// Unwrap returns the error without its link.
func (e *linkedError) Unwrap() error { return e.error }

// WithLink returns err, which may be nil, with a link that is printed with it. An error of [Silent] stays silent.
func WithLink(err error, link string) error {
	if err == nil || link == "" {
		return err
	}
	return &linkedError{err, link}
}

// linkOf returns the link of err, or "".
func linkOf(err error) string {
	if e, ok := errors.AsType[*linkedError](err); ok {
		return e.link
	}
	return ""
}

// IsSilent reports whether err is an error of [Silent].
func IsSilent(err error) bool { return errors.As(err, new(*silent)) }
