package fault

import (
	"errors"
	"fmt"
)

// A Panic is the value with which a task panicked. It also stands for a task that exited without returning.
// The node recovers and keeps running.
type Panic struct {
	Value string
	Stack string
}

// Error returns the panic's text without its stack.
func (p *Panic) Error() string { return fmt.Sprintf("task panicked: %s", p.Value) }

// ErrorType returns the stable label of this error in telemetry.
func (*Panic) ErrorType() string { return "panic" }

// Trace returns the stack.
func (p *Panic) Trace() string { return p.Stack }

// traced is an error that carries a stack trace.
type traced interface {
	error
	Trace() string
}

// Bounds of an error's tree in memory. A larger tree is a mistake, such as an error that wraps
// itself, which would make a walk endless.
const (
	maxDeep  = 1 << 14
	maxNodes = 1 << 18
)

// Sane returns err if it is safe to use. If a method of err panics, as that of a nil pointer may, or err
// wraps errors without end, Sane returns an error that says so. Errors from users' code pass through Sane
// once, where they enter, so later code needs no such checks.
func Sane(err error) (sane error) {
	defer func() {
		if recover() != nil {
			sane = &Panic{Value: fmt.Sprintf("a method of the error of type %T", err)}
		}
	}()
	if room := maxNodes; !isFinite(err, 0, &room) {
		return fmt.Errorf("%w: what the error of type %T wraps has no end", ErrMisuse, err)
	}
	if err != nil {
		_ = err.Error()
		_ = errors.Is(err, ErrMisuse) // Walks the whole tree.
	}
	return err
}

// isFinite reports whether err's tree is within maxDeep and has at most *room errors, which it counts down.
// It calls no method but Unwrap, because the others might follow a cycle.
func isFinite(err error, depth int, room *int) bool {
	for ; err != nil; depth++ {
		if *room--; *room < 0 || depth > maxDeep {
			return false
		}
		switch e := err.(type) { //nolint:errorlint // Walks the tree itself.
		case interface{ Unwrap() error }:
			err = e.Unwrap()
		case interface{ Unwrap() []error }:
			for _, part := range e.Unwrap() {
				if !isFinite(part, depth+1, room) {
					return false
				}
			}
			return true
		default:
			return true
		}
	}
	return true
}
