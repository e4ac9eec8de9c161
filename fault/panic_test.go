package fault

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestSane_catchesMethodsThatPanic(t *testing.T) {
	var none *nilError
	if err := Sane(none); err == nil || !errors.As(err, new(*Panic)) || !strings.Contains(err.Error(), "*fault.nilError") {
		t.Errorf("got %v", err)
	}
	if err := Sane(ErrBusy); err != ErrBusy {
		t.Errorf("got %v, want it unchanged", err)
	}
	if err := Sane(nil); err != nil {
		t.Errorf("got %v of nil", err)
	}
}

type nilError struct{ text string }

func (e *nilError) Error() string { return e.text }

// selfError wraps itself.
type selfError struct{}

func (e *selfError) Error() string { return "endless" }
func (e *selfError) Unwrap() error { return e }

// doublingError wraps itself twice: its tree doubles at every level.
type doublingError struct{}

func (e *doublingError) Error() string   { return "endless" }
func (e *doublingError) Unwrap() []error { return []error{e, e} }

// moody panics from the second time on.
type moody struct{ asked int }

func (e *moody) Error() string {
	if e.asked++; e.asked > 1 {
		panic("again")
	}
	return "moody"
}

func cyclicCancel() error {
	c := &Canceled{Canceller: actor("a")}
	c.Cause = fmt.Errorf("because: %w", errors.Join(ErrBusy, c))
	return c
}

// What wraps itself is replaced; nothing of this package walks it for ever.
func TestSane_boundsEndlessTrees(t *testing.T) {
	for _, err := range []error{&selfError{}, &doublingError{}, fmt.Errorf("x: %w", &selfError{}), errors.Join(ErrBusy, &doublingError{}), cyclicCancel()} {
		if got := Sane(err); !errors.Is(got, ErrMisuse) || !strings.Contains(got.Error(), fmt.Sprintf("%T", err)) {
			t.Errorf("Sane of a %T = %v", err, got)
		}
	}
	deep := ErrBusy
	for range maxDeep {
		deep = fmt.Errorf("%w", deep)
	}
	if got := Sane(deep); got != deep {
		t.Errorf("%d levels became %v", maxDeep, got)
	}
	if got := Sane(fmt.Errorf("%w", deep)); !errors.Is(got, ErrBusy) || errors.Unwrap(got) == deep {
		t.Errorf("%d levels were not shortened: %v", maxDeep+1, got)
	}
	for _, err := range []error{&selfError{}, fmt.Errorf("x: %w", &selfError{})} {
		if c, ok := Cancellation(err); ok {
			t.Errorf("Cancellation = %v", c)
		}
		if IsCancellation(err, context.Canceled) {
			t.Error("is an echo")
		}
	}
}

// No error makes Marshal panic, and what it packs arrives within bounds.
func TestMarshal_hostileErrors(t *testing.T) {
	a := actor("a")
	many := make([]error, 10_000)
	deep := ErrBusy
	nested := ErrBusy
	for i := range many {
		many[i] = fmt.Errorf("no. %d: %w", i, ErrBusy)
	}
	for range 10_000 {
		deep = fmt.Errorf("%w", deep)
	}
	for range 1000 {
		nested = errors.Join(nested, ErrClosed)
	}
	for name, tt := range map[string]struct {
		err  error
		want error // Which it must still match.
	}{
		"nil":           {nil, ErrMisuse},
		"nil pointer":   {(*nilError)(nil), nil},
		"nil of ours":   {(*LinkLost)(nil), nil},
		"nil cancel":    {(*Canceled)(nil), nil},
		"nil remote":    {(*RemoteError)(nil), nil},
		"nil in a join": {errors.Join(ErrBusy, (*nilError)(nil)), nil},
		"wraps itself":  {&selfError{}, ErrMisuse},
		"doublingError": {&doublingError{}, ErrMisuse},
		"cyclic cancel": {cyclicCancel(), ErrMisuse},
		"moody":         {&moody{}, nil},
		"1 MiB":         {fmt.Errorf("%w%s", ErrBusy, strings.Repeat("é", 1<<19)), ErrBusy},
		"no UTF-8":      {fmt.Errorf("%w%s", ErrBusy, strings.Repeat("\xffa", 1<<16)), ErrBusy},
		"many":          {errors.Join(many...), ErrBusy},
		"deep":          {deep, ErrBusy},
		"nested":        {nested, ErrBusy},
	} {
		data := Marshal(tt.err, a)
		got, e := Unmarshal(data)
		if e != nil || len(data) > maxBox || tt.want != nil && !errors.Is(got, tt.want) {
			t.Errorf("%s: %d bytes, %v, %.200v", name, len(data), e, got)
		}
		if _, canceled := got.(*Canceled); canceled {
			t.Errorf("%s became a cancel", name)
		}
	}
}
