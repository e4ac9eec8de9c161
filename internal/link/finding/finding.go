// Package finding describes the problems that "tandem check" sorts into causes and effects. The code that finds a
// problem sets the fields, and they travel in its error, so that nobody has to read the text.
package finding

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
)

// A Code is shared by the findings that say the same, apart from their subjects and numbers. Released values must stay.
type Code string

// The codes about other registrars, and the network between them.
const (
	Down          Code = "down"
	Split         Code = "split"
	RoutePort     Code = "route-port"
	GossipPort    Code = "gossip-port"
	OtherPort     Code = "other-port"
	CutLink       Code = "cut-link"
	Isolated      Code = "isolated"
	FewRegistrars Code = "few-registrars"
	FewVoters     Code = "few-voters"
	NoVote        Code = "no-vote"
	Clock         Code = "clock"
)

// The codes about the history, and the disk or database that has it.
const (
	NoMajority      Code = "no-majority"
	SilentCopy      Code = "silent-copy"
	Behind          Code = "behind"
	Disk            Code = "disk" // The probe of the disk fails. A lone registrar has none.
	File            Code = "file" // A file has one of diskErrors.
	Unwritten       Code = "unwritten"
	CannotWrite     Code = "cannot-write"
	Database        Code = "database"
	OldTables       Code = "old-tables"
	UnknownLeader   Code = "unknown-leader"
	WithoutDatabase Code = "without-database"
	CannotServe     Code = "cannot-serve"
	WithoutVoter    Code = "without-voter"
	NoQueue         Code = "no-queue"
)

// The codes about nodes.
const (
	MassFailure  Code = "mass-failure"
	NoNATS       Code = "no-nats"
	OtherRelease Code = "other-release" // A node or a registrar is refused for its protocol.
	SilentNode   Code = "silent-node"
)

// A Finding is one problem that one registrar has found.
type Finding struct {
	Code       Code     `json:"code,omitempty" doc:"The kind of problem, like down or no-majority. It is absent if the problem is like no other."`
	Text       string   `json:"text" doc:"The whole problem, for people."`
	IsWarning  bool     `json:"warning,omitempty" doc:"Whether it fails no check."`
	Subject    string   `json:"subject,omitempty" doc:"The registrar, port or node that has the problem, for people."`
	Registrars []string `json:"registrars,omitempty" doc:"The names of the other registrars that are not reached, or are behind."`
	Host       string   `json:"host,omitempty" doc:"The host of a registrar that is down."`
	Missing    int      `json:"missing,omitempty" doc:"How many registrars or voters do not answer."`
	Cause      string   `json:"cause,omitempty" doc:"The error of the disk or of the database."`
	Restart    string   `json:"restart,omitempty" doc:"The part of the text that says how to start or replace missing voters."`
	IfGone     string   `json:"if_gone,omitempty" doc:"The part of the text that says what to do if the missing registrars are gone for good."`
}

// About returns a finding whose subject is another registrar.
func About(code Code, registrar string) Finding {
	return Finding{Code: code, Subject: "registrar " + registrar, Registrars: []string{registrar}}
}

// Errorf is [fmt.Errorf] for an error that carries f.
func (f Finding) Errorf(format string, args ...any) error {
	return &codedError{fmt.Errorf(format, args...), f}
}

// Errorf is [Finding.Errorf] for a finding that needs only a code.
func (c Code) Errorf(format string, args ...any) error {
	return Finding{Code: c}.Errorf(format, args...)
}

type codedError struct {
	error
	finding Finding
}

func (e *codedError) Unwrap() error { return e.error }

// Join returns the errors as one, with separator between their texts. Each stays a finding of its own.
func Join(separator string, errs ...error) error { return &joinedError{separator, errs} }

type joinedError struct {
	separator string
	parts     []error
}

func (e *joinedError) Error() string {
	var texts []string
	for _, part := range e.parts {
		texts = append(texts, part.Error())
	}
	return strings.Join(texts, e.separator)
}

func (e *joinedError) Unwrap() []error { return e.parts }

// Of returns a finding for each error that is not nil, or for each of its parts if it is from [Join].
func Of(errs ...error) (all []Finding) {
	for _, err := range errs {
		if joined, ok := errors.AsType[*joinedError](err); ok {
			all = append(all, Of(joined.parts...)...)
		} else if err != nil {
			all = append(all, In(err))
		}
	}
	return all
}

// In returns the outermost finding that err carries, with the whole text of err, which must not be nil.
func In(err error) (f Finding) {
	if coded, ok := errors.AsType[*codedError](err); ok {
		f = coded.finding
	}
	f.Text = err.Error()
	if f.Code != "" && f.Code != Unwritten {
		return f
	}
	// When a file cannot grow, bbolt passes on only the text of the system's error.
	has := func(errno syscall.Errno) bool {
		return errors.Is(err, errno) || strings.HasSuffix(f.Text, ": "+errno.Error())
	}
	if i := slices.IndexFunc(diskErrors, has); i >= 0 {
		f.Code, f.Cause = File, diskErrors[i].Error()
	}
	return f
}

// diskErrors are the errors that all files of a disk get at once.
var diskErrors = []syscall.Errno{
	syscall.EIO, syscall.EROFS, syscall.ENOSPC, syscall.EDQUOT, syscall.ENXIO, syscall.ENODEV, syscall.ESTALE, syscall.ENOTCONN,
}

// AsWarnings marks all of found as warnings, and returns it.
func AsWarnings(found []Finding) []Finding {
	for i := range found {
		found[i].IsWarning = true
	}
	return found
}

// Texts returns the text of each finding.
func Texts(found []Finding) (texts []string) {
	for _, f := range found {
		texts = append(texts, f.Text)
	}
	return texts
}
