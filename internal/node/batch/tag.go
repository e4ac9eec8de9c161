package batch

import (
	"bytes"
	"io"
)

// tagged returns the writer that prints one output of the job for item to w. It holds nothing back, so it needs no
// flush. Without Tag, it is w.
func (t *Template) tagged(w io.Writer, item Item) io.Writer {
	if !t.Tag {
		return w
	}
	return &tagWriter{w: w, tag: item.Text + "\t"}
}

// tagChunk is how many bytes a tagWriter collects for one write, apart from one line and its tag.
const tagChunk = 32 << 10

// A tagWriter begins each line with a tag.
type tagWriter struct {
	w      io.Writer
	tag    string
	inLine bool // The current line has its tag.
	buf    []byte
}

// Write implements [io.Writer].
func (t *tagWriter) Write(data []byte) (written int, err error) {
	taken := 0
	for line := range bytes.Lines(data) {
		if !t.inLine {
			t.buf = append(t.buf, t.tag...)
		}
		t.buf, t.inLine = append(t.buf, line...), line[len(line)-1] != '\n'
		if taken += len(line); taken == len(data) || len(t.buf) >= tagChunk {
			_, err := t.w.Write(t.buf)
			if t.buf = t.buf[:0]; err != nil {
				return written, err
			}
			written = taken
		}
	}
	return written, nil
}
