package fault

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
)

// dialCanceled returns what package net makes of a cancel.
func dialCanceled(t *testing.T) error {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:1")
	return err
}

// A signaled says why something was canceled, and matches context.Canceled.
type signaled struct{}

func (signaled) Error() string        { return "got signal interrupt" }
func (signaled) Is(target error) bool { return target == context.Canceled }

func TestIsCancellation(t *testing.T) {
	own, foreign := &Canceled{Canceller: actor("a")}, &Canceled{Canceller: actor("b")}
	other := errors.New("other")
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{own, true},
		{context.Canceled, true},
		{dialCanceled(t), true},
		{signaled{}, false},
		{fmt.Errorf("x: %w", own), true},
		{errors.Join(own, context.Canceled), true},
		{foreign, false},
		{other, false},
		{errors.Join(own, other), false},
		{fmt.Errorf("x: %w", errors.Join(other, own)), false},
		{&RemoteError{}, false},
		{fmt.Errorf("x: %w", &RemoteError{Members: []error{own}}), false},
		{errors.Join(own, foreign), false},
		{errors.Join(), false},
	} {
		if got := IsCancellation(tt.err, own); got != tt.want {
			t.Errorf("IsCancellation(%v) = %v, want %v", tt.err, got, tt.want)
		}
	}
}

// A joined failure that is why a scope ended is its echo, as a whole and in
// parts wrapped again.
func TestIsCancellation_joinedCause(t *testing.T) {
	arrived := over(t, errors.Join(errors.New("x"), &Canceled{Canceller: actor("a")}), actor("b"))
	for _, cause := range []error{errors.Join(errors.New("x"), errors.New("y")), arrived, remote(t, arrived)} {
		for _, err := range []error{cause, fmt.Errorf("x: %w", cause), errors.Join(cause, context.Canceled)} {
			if !IsCancellation(err, cause) {
				t.Errorf("%q is no echo of %q", err, cause)
			}
		}
		if IsCancellation(errors.Join(cause, errors.New("z")), cause) {
			t.Errorf("a failure joined to %q is its echo", cause)
		}
	}
}

// I-17: cancels alone are a cancellation, however often joined or wrapped; a
// failure among them is none (C-20, C-23), also not after it has crossed.
func TestCancellation_I17(t *testing.T) {
	c, d := &Canceled{Canceller: actor("a")}, &Canceled{Canceller: actor("b")}
	for _, tt := range []struct {
		err   error
		first *Canceled
		ok    bool
	}{
		{nil, nil, false},
		{c, c, true},
		{context.Canceled, nil, true},
		{dialCanceled(t), nil, true},
		{signaled{}, nil, false},
		{errors.Join(context.Canceled, fmt.Errorf("x: %w", errors.Join(c, d))), c, true},
		{errors.Join(c, ErrBusy), nil, false},
		{over(t, errors.Join(c, ErrBusy), actor("a")), nil, false},
		{over(t, errors.Join(d, c), actor("a")), d, true},
	} {
		got, ok := Cancellation(tt.err)
		if ok != tt.ok || (got == nil) != (tt.first == nil) || got != nil && !got.Canceller.Equal(tt.first.Canceller) {
			t.Errorf("Cancellation(%v) = %v, %v, want %v, %v", tt.err, got, ok, tt.first, tt.ok)
		}
	}
}

// C-18, C-20, C-23: what is joined with a cancel, or with another's failure, is
// not lost: the error that arrives is of the kind of the first failure and has
// all texts.
func TestMarshal_C23_joinedFailuresSurvive(t *testing.T) {
	a, b := actor("a"), actor("b")
	canceled := &Canceled{Canceller: a, Source: b}
	slow := &TooSlow{Actor: b, Grace: "3s"}
	remote := over(t, ErrBusy, b)
	for _, tt := range []struct {
		err  error
		want func(error) bool
		text string
	}{
		{errors.Join(canceled, slow), func(err error) bool { return errors.As(err, new(*TooSlow)) }, slow.Error()},
		{fmt.Errorf("x: %w", errors.Join(canceled, errors.New("disk on fire"))), func(err error) bool { return !errors.As(err, new(*Canceled)) }, "disk on fire"},
		{errors.Join(remote, errors.New("disk on fire")), func(err error) bool { return errors.Is(err, ErrBusy) }, "disk on fire"},
		{context.Canceled, func(err error) bool {
			c, ok := errors.AsType[*Canceled](err)
			return ok && c.Canceller == a
		}, "canceled by a@n-a"},
		// Text around a plain context.Canceled describes a failure.
		{fmt.Errorf("page 3: %w", context.Canceled), func(err error) bool { return !errors.Is(err, context.Canceled) }, "page 3: context canceled"},
		{errors.Join(context.Canceled, context.Canceled), func(err error) bool { return errors.As(err, new(*Canceled)) }, "canceled by a@n-a"},
	} {
		got := over(t, tt.err, a)
		if !tt.want(got) || !strings.Contains(got.Error(), tt.text) {
			t.Errorf("%q became %q", tt.err, got)
		}
	}
}

// When a chain of actors forwards a cancel, its text starts with the actor that asked first, and why.
func TestCanceled_namesWhoAskedFirst(t *testing.T) {
	chain := func(relays int, err error) *Canceled {
		c := &Canceled{Canceller: actor("ann"), Cause: err}
		for i := range relays {
			name := fmt.Sprint("relay-", i)
			c, _ = errors.AsType[*Canceled](over(t, &Canceled{Canceller: actor(name), Cause: c}, actor(name)))
		}
		return c
	}
	expensive := errors.New("too expensive")
	wrapped := func(relays int) *Canceled {
		c := chain(0, expensive)
		for i := range relays {
			c = &Canceled{Canceller: actor("b"), Cause: fmt.Errorf("page %d: %w", i, c)}
		}
		return c
	}
	for _, tt := range []struct {
		c    *Canceled
		want string
	}{
		{chain(0, nil), "canceled by ann@n-ann"},
		{chain(0, expensive), "canceled by ann@n-ann: too expensive"},
		{chain(1, nil), "canceled by ann@n-ann (via relay-0@n-relay-0)"},
		{chain(3, expensive), "canceled by ann@n-ann: too expensive (via relay-0@n-relay-0, relay-1@n-relay-1, relay-2@n-relay-2)"},
		{chain(20, expensive), "canceled by ann@n-ann: too expensive (via …, relay-18@n-relay-18, relay-19@n-relay-19)"},
		{&Canceled{Canceller: actor("b"), Cause: fmt.Errorf("page 3: %w", chain(0, expensive))}, "canceled by ann@n-ann: too expensive (via b@n-b: page 3)"},
		{&Canceled{Canceller: actor("b"), Cause: fmt.Errorf("%w", chain(0, expensive))}, "canceled by ann@n-ann: too expensive (via b@n-b)"},
		{wrapped(60), "canceled by ann@n-ann: too expensive (via …, b@n-b: page 58, b@n-b: page 59)"}, // Its text takes no time that doubles with each.
		// A failure is a reason of its own, whatever was canceled with it.
		{&Canceled{Canceller: actor("b"), Cause: errors.Join(ErrBusy, chain(0, nil))}, "canceled by b@n-b: too busy\ncanceled by ann@n-ann"},
	} {
		if got := tt.c.Error(); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
		if first := tt.c.Origin(); !strings.HasPrefix(tt.want, "canceled by "+first.Canceller.String()) {
			t.Errorf("%v asked first, want %q", first.Canceller, tt.want)
		}
	}
	if c := chain(3, expensive); c.Canceller.Name != "relay-2" || !errors.As(c.Cause, new(*Canceled)) {
		t.Errorf("the fields changed: %+v", c)
	}
}
