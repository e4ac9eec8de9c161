package process

import (
	"errors"
	"os"
)

// A Stdio has our ends of the standard streams of a program.
type Stdio struct{ In, Out, Errs *os.File }

// NewStdio creates three pipes, and gives c its ends, which StartTree closes. With merge, standard error goes to Out,
// and nothing comes on Errs.
func NewStdio(c *Command, merge bool) (s Stdio, err error) {
	var wrong [3]error
	s.In, c.Input, wrong[0] = pipe(false)
	s.Out, c.Output, wrong[1] = pipe(true)
	s.Errs, c.Errors, wrong[2] = pipe(true)
	if err = errors.Join(wrong[:]...); err != nil {
		s.Close()
		_, _, _ = c.Input.Close(), c.Output.Close(), c.Errors.Close() // Closing a nil file is harmless.
	} else if merge {
		_ = c.Errors.Close() // Nothing was written.
		c.Errors = c.Output
	}
	return s, err
}

// Close closes our ends.
func (s Stdio) Close() { _, _, _ = s.In.Close(), s.Out.Close(), s.Errs.Close() }
