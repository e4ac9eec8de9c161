package fault

import (
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/internal/base/errtree"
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

// Bounds of an error's tree in memory. The walks of this package recurse, and ask for texts on their way, so a larger
// tree is shortened first.
const (
	maxDeep  = 1 << 14
	maxNodes = 1 << 18
)

// Sane returns err if it is safe to use. If a method of err panics, as that of a nil pointer may, or err
// wraps errors without end, Sane returns an error that says so. In place of a very large error, it returns one
// that has the beginning of its text, and matches the same errors. Errors from users' code pass through Sane
// once, where they enter, so later code needs no such checks.
func Sane(err error) (sane error) {
	defer func() {
		if recover() != nil {
			sane = &Panic{Value: fmt.Sprintf("a method of the error of type %T", err)}
		}
	}()
	if !errtree.Fits(err, maxNodes, maxDeep) {
		if !errtree.IsFinite(err) {
			return fmt.Errorf("%w: what the error of type %T wraps has no end", ErrMisuse, err)
		}
		sane = newShortened(err)
		_ = errors.Is(sane, ErrMisuse)
		return sane
	}
	if err != nil {
		_ = err.Error()
		_ = errors.Is(err, ErrMisuse) // Walks the whole tree.
	}
	return err
}
