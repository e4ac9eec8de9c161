package batch

import (
	"bytes"
	"io"
	"strings"
)

// tagged returns the writer that prints one output of the job for item to w. It holds nothing back, so it needs no
// flush. Without Tag, it is w.
func (t *Template) tagged(w io.Writer, item Item) io.Writer {
	if !t.Tag {
		return w
	}
	return &tagWriter{w: w, tag: lineBreaks.Replace(strings.Join(t.cells(item), " ")) + "\t", last: '\n'}
}

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// tagChunk is how many bytes a tagWriter collects for one write, apart from one line and its tag.
const tagChunk = 32 << 10

// A tagWriter begins each line with a tag. A carriage return alone also ends a line, as in a progress bar.
type tagWriter struct {
	w    io.Writer
	tag  string
	last byte // The last byte that was written.
	buf  []byte
}

// Write implements [io.Writer].
func (t *tagWriter) Write(data []byte) (written int, err error) {
	for rest := data; len(rest) > 0; {
		line := rest
		if end := bytes.IndexAny(rest, "\r\n"); end >= 0 {
			line = rest[:end+1]
		}
		if t.last == '\n' || t.last == '\r' && line[0] != '\n' {
			t.buf = append(t.buf, t.tag...)
		}
		t.buf = append(t.buf, line...)
		t.last = line[len(line)-1]
		rest = rest[len(line):]
		if len(rest) == 0 || len(t.buf) >= tagChunk {
			_, err := t.w.Write(t.buf)
			t.buf = t.buf[:0]
			if err != nil {
				return written, err
			}
			written = len(data) - len(rest)
		}
	}
	return written, nil
}
