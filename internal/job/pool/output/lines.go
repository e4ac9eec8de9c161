package output

import (
	"bufio"
	"unicode/utf8"
)

// MaxLine limits the bytes in a line of a program's output. With NATS's default settings, such a line fits into
// a message.
//
// Limit (pools): Line of a program's output: {bytes}, except with `tandem exec`. The job fails.
const MaxLine = 1<<20 - 4<<10

// maxUpdate is the size above which a redrawn line is sent at its next carriage return, even if more has come.
const maxUpdate = 32 << 10

// A LineReader reads the lines of a program. It does not wait for the end of a line that the
// program redraws with carriage returns, as progress displays do.
type LineReader struct {
	*bufio.Reader
	isPartReturned bool // The start of the current line was returned already.
}

// Next returns the next line without its newline. ok is false at the end of the output. A line comes in parts if it is
// longer than MaxLine, or if it redraws itself with carriage returns, so that a progress bar shows before it ends.
func (r *LineReader) Next() (line []byte, ok bool) {
	returns := 0 // How many carriage returns line has.
	for len(line) <= MaxLine {
		// Carriage returns alone draw nothing, so the line must have other bytes, too. A part is due when no more
		// output is buffered, or when it has grown large and a new drawing begins.
		if isRedrawn := returns > 0 && returns < len(line); isRedrawn && r.isUpdateDue(line) {
			r.isPartReturned = true
			return line, true
		}
		b, err := r.ReadByte()
		switch {
		case err != nil:
			return line, len(line) > 0
		// This newline ends a line whose text was already returned in parts. It must not yield an empty line.
		case b == '\n' && r.isPartReturned && len(line) == 0:
			r.isPartReturned = false
			continue
		case b == '\n':
			r.isPartReturned = false
			return line, true
		case b == '\r':
			returns++
		}
		line = append(line, b)
	}
	return line, true
}

// isUpdateDue reports whether a line that redraws itself, such as a progress bar, should be passed on before its
// newline: when no more output is buffered, or when the line has grown large and a new drawing begins.
func (r *LineReader) isUpdateDue(line []byte) bool {
	if r.Buffered() == 0 && endsWithFullRune(line) {
		return true
	}
	return len(line) > maxUpdate && line[len(line)-1] == '\r'
}

// endsWithFullRune reports whether line does not end in the middle of a UTF-8 character.
func endsWithFullRune(line []byte) bool {
	for i := 1; i <= min(len(line), utf8.UTFMax); i++ {
		if end := line[len(line)-i:]; utf8.RuneStart(end[0]) {
			return utf8.FullRune(end)
		}
	}
	// The line is empty or not UTF-8, so no further byte could complete a character.
	return true
}
