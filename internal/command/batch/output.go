package batch

import (
	"errors"
	"io"
	"os"
)

// maxHeld is how many bytes of an output stay in memory, so that they need not be read again to be printed.
const maxHeld = 32 << 10

// An output is the file with the standard output or the standard error of a job. The first write creates it.
type output struct {
	path string
	file *os.File
	size int64
	held []byte // All of the output, or nil.
	err  error  // The first failure of the file.
}

// Write implements [io.Writer].
func (o *output) Write(data []byte) (n int, err error) {
	o.create()
	if o.err != nil {
		return 0, o.err
	}
	n, o.err = o.file.Write(data)
	if o.size += int64(n); o.size <= maxHeld {
		o.held = append(o.held, data[:n]...)
	} else {
		o.held = nil
	}
	return n, o.err
}

// create creates the file, unless that has been tried.
func (o *output) create() {
	if o.file == nil && o.err == nil {
		o.file, o.err = os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	}
}

// reset drops all that has been written.
func (o *output) reset() {
	*o = output{path: o.path, err: o.close()}
	o.create()
}

// close closes the file, and returns its first failure.
func (o *output) close() error {
	if o.file != nil {
		o.err, o.file = errors.Join(o.err, o.file.Close()), nil
	}
	return o.err
}

// copyTo writes the output, which has been closed, to w.
func (o *output) copyTo(w io.Writer) error {
	if o.size == 0 {
		return nil
	}
	if o.held != nil {
		_, err := w.Write(o.held)
		return err
	}
	f, err := os.Open(o.path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyN(w, f, o.size)
	return err
}

// load makes o stand for the file that an earlier command has written.
func (o *output) load() error {
	info, err := os.Stat(o.path)
	if err == nil {
		o.size = info.Size()
	}
	return err
}
