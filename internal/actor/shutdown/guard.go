package shutdown

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/tandem-actors/tandem/fault"
)

// Guard calls f and then end with its error. If f panics or calls runtime.Goexit, end gets a [*fault.Panic]. A panic
// stops there. After a Goexit, end still runs, but Guard does not return.
func Guard(f func() error, end func(error)) {
	returned := false // recover alone cannot tell a Goexit from a return.
	var err error
	defer func() {
		if returned {
			end(err)
			return
		}
		value := "the goroutine exited (runtime.Goexit)"
		if v := recover(); v != nil {
			value = fmt.Sprint(v) // Sprint survives a String method that panics.
		}
		end(&fault.Panic{Value: value, Stack: string(debug.Stack())})
	}()
	err = fault.Sane(f())
	returned = true
}

// Because returns err, or the cause of ctx if err only says that ctx is done. Unlike a plain context.Canceled, the
// cause says who canceled and why.
func Because(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	if err = fault.Sane(err); fault.IsCancellation(err, ctx.Err()) {
		return context.Cause(ctx)
	}
	return err
}

// Join combines the non-nil errors with [errors.Join]. It returns a single error unwrapped.
func Join(errs ...error) error {
	var one error
	for _, err := range errs {
		if err == nil {
			continue
		}
		if one != nil {
			return errors.Join(errs...)
		}
		one = err
	}
	return one
}

// ErrRequested is the cause of a nursery's cancel for which the caller gave no reason.
var ErrRequested = errors.New("nursery canceled")
