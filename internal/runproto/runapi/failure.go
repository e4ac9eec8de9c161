package runapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// A Kind selects the error of package fault that a [Failure] becomes.
type Kind string

// The kinds of failures of a request.
const (
	Denied      Kind = "denied"
	Unreachable Kind = "unreachable"
	Busy        Kind = "busy"
	NotFound    Kind = "not-found"
	NoEndpoint  Kind = "no-endpoint"
	WrongKind   Kind = "wrong-kind"
	Misuse      Kind = "misuse"
	Closed      Kind = "closed"
	TooLarge    Kind = "too-large"
	BadArgument Kind = "bad-argument"
)

// The kinds of failures of the work itself.
const (
	Failed   Kind = "failed"
	Canceled Kind = "canceled"
	Deadline Kind = "deadline"
	Lost     Kind = "lost"
	TooSlow  Kind = "too-slow"
)

// typeBadRequest is the type of the error with which the worker of a pool refuses an argument.
const typeBadRequest = "bad_request"

// A Failure is an error as plain data. So it becomes the same Go error, whichever way it has come.
type Failure struct {
	Kind Kind
	Text string // For Canceled it is the reason, and for TooSlow the grace period.

	IsTemporary  bool // Another try may succeed.
	MayHaveActed bool // The request may have had its effect all the same.
	IsIndirect   bool // It is an interruption. For Canceled, that means that nobody has asked for it.

	Source, Canceller identity.ActorID
	Type, Stack       string
	Size, Limit       int
}

// TypeNoPlain is the Type of the Misuse for a run that has succeeded with a result that has no plain JSON.
const TypeNoPlain = "no-plain-json"

// LacksOnlyResult reports whether f, which may be nil, is no failure for a caller that does not need the result.
func (f *Failure) LacksOnlyResult() bool {
	return f != nil && f.Kind == Misuse && f.Type == TypeNoPlain
}

// Fail returns an answer with a failure that another try would not mend.
func Fail(kind Kind, format string, args ...any) Answer {
	return Answer{Failure: &Failure{Kind: kind, Text: fmt.Sprintf(format, args...)}}
}

// Outage returns an answer that asks for another try.
func Outage(mayHaveActed bool, format string, args ...any) Answer {
	a := Fail(Unreachable, format, args...)
	a.Failure.IsTemporary, a.Failure.MayHaveActed = true, mayHaveActed
	return a
}

// RefusedToMachine begins each answer with which a server refuses the question of a machine.
const RefusedToMachine = "the key of a machine does not allow this"

// DenyOwner returns the answer for a node that may not list the runs or use the schedules of owner.
func DenyOwner(owner string) Answer {
	return Fail(Denied, "the servers let no joined machine list the runs or use the schedules of %q: if a token can have that name, %s; "+
		"or use package client with a token from: tandem token login", owner, HintOwners(owner))
}

// HintOwners says how an operator lets joined machines work for owner.
func HintOwners(owner string) string {
	return "an operator must add the line " + owner + " to the file keys/owners in the state directory of one server " +
		"(with --keys-from or Helm, to the file owners in that directory or Secret), which needs no restart; " +
		"an owner that is also the name of a token needs that line, which lets every joined machine act as that token and read its history"
}

// Errorf returns an error that matches the error value of kind.
func Errorf(kind Kind, format string, args ...any) error {
	return describe(fmt.Sprintf(format, args...), kind.sentinel())
}

// err returns the error for a failure of r.
func (f *Failure) err(r *Request) error {
	if f.IsIndirect {
		return interruption{f.unmarked(r)}
	}
	return f.unmarked(r)
}

// unmarked is err without the mark of an interruption.
func (f *Failure) unmarked(r *Request) error {
	bad := &fault.BadMessage{What: "argument", Endpoint: r.Endpoint, Why: f.Text}
	hint := fmt.Sprintf("; compare the argument with what %s takes", strings.TrimSuffix(r.Actor+"/"+r.Endpoint, "/"))
	switch f.Kind {
	case Failed:
		remote := &fault.RemoteError{Type: f.Type, Message: f.Text, Source: f.Source, Stack: f.Stack}
		if f.Type == bad.ErrorType() || f.Type == typeBadRequest { // Only the endpoint could tell that the argument does not fit.
			if r.Op == WaitTree { // The failure may be that of another endpoint.
				hint = ""
			}
			return describe(remote.Error()+hint, remote, bad)
		}
		return remote
	case Canceled:
		c := &fault.Canceled{Canceller: f.Canceller, Source: f.Source, Stack: f.Stack, Indirect: f.IsIndirect}
		if f.Text != "" && f.Text != c.Reason() { // That is the text for a cancel without a cause.
			c.Cause = errors.New(f.Text)
		}
		return c
	case Lost:
		return describe(f.Text, &fault.LinkLost{Peer: f.Source.Node, Why: f.Text})
	case TooSlow:
		return &fault.TooSlow{Actor: f.Source, Grace: f.Text}
	case TooLarge:
		return describe(f.Text, &fault.TooLarge{Size: f.Size, Limit: f.Limit})
	case BadArgument:
		return describe(f.Text+hint, bad)
	default:
		return describe(f.Text, f.Kind.sentinel())
	}
}

// An interruption is an outage, a drain, or a cancel that nobody has asked for. Package worker knows it by its method,
// because it does not link package fault.
type interruption struct{ error }

// Unwrap returns the marked error.
func (e interruption) Unwrap() error { return e.error }

// Interrupted marks the type.
func (interruption) Interrupted() {}

// sentinel returns the error value of k, or nil for a kind of a later release.
func (k Kind) sentinel() error {
	return map[Kind]error{
		Denied: fault.ErrDenied, Unreachable: fault.ErrUnreachable, Busy: fault.ErrBusy, NotFound: fault.ErrNotFound,
		NoEndpoint: fault.ErrNoEndpoint, WrongKind: fault.ErrWrongKind, Misuse: fault.ErrMisuse, Closed: fault.ErrClosed,
		Deadline: context.DeadlineExceeded,
	}[k]
}

// A describedError matches other errors without showing their texts, such as "no such actor" for a run.
type describedError struct {
	text    string
	matches error
}

func describe(text string, matches ...error) error {
	described := &describedError{text, errors.Join(matches...)}
	if len(matches) == 1 { // A join would cross the wire as a list, without the text.
		described.matches = matches[0]
	}
	if slices.Contains(matches, fault.ErrUnreachable) {
		return interruption{described}
	}
	return described
}

func (e *describedError) Error() string { return e.text }

// Unwrap returns what e matches.
func (e *describedError) Unwrap() error { return e.matches }
