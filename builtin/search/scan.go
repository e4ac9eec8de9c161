package search

import (
	"bytes"
	"errors"
	"io"
	"slices"
)

// chunk is the size of one read, the same as in GNU grep. A file counts as binary from the first chunk that contains
// a NUL byte. (After a longer line, grep reads more at a time, even in later files.)
const chunk = 96 << 10

// newline is the line terminator, for functions that take a []byte.
var newline = []byte{'\n'}

// A Result summarizes one call of [Scan].
type Result struct {
	Bytes int64 // number of bytes read
	Lines int64 // number of lines emitted
	// Binary reports that a match was not emitted because the input contains NUL bytes. Scan stopped reading at that
	// match.
	Binary bool
}

// Scan calls emit for each line of r that contains pattern. It passes the line number, starting at 1, and the text
// without its newline. text is valid only until emit returns.
//
// Scan behaves like grep -nF in the C locale, also for binary files: a last line without a newline counts, an empty
// pattern matches every line, and a carriage return is an ordinary byte.
//
// Each line must fit into memory, and pattern must not contain newlines. An error from r or emit ends the scan and is
// returned.
func Scan(r io.Reader, pattern []byte, emit func(line int64, text []byte) error) (Result, error) {
	return new(scanner).scan(r, pattern, emit)
}

// A scanner reuses its buffer from one file to the next.
type scanner struct{ buf []byte }

// scan implements Scan.
func (s *scanner) scan(r io.Reader, pattern []byte, emit func(int64, []byte) error) (res Result, err error) {
	count := func(line int64, text []byte) error {
		res.Lines++
		return emit(line, text)
	}
	buf := s.buf[:0]
	line := int64(1)
	nul := false
	defer func() { s.buf = buf }()
	for {
		rest := len(buf) // the incomplete line left by the previous read
		buf = slices.Grow(buf, chunk)
		n, err := io.ReadFull(r, buf[rest:rest+chunk])
		buf = buf[:rest+n]
		res.Bytes += int64(n)
		last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !last {
			return res, err
		}
		nul = nul || bytes.IndexByte(buf[rest:], 0) >= 0
		full := len(buf) // the number of bytes to drop after this round
		if nul {
			if len(buf) > 0 && bytes.Contains(buf, pattern) {
				res.Binary = true
				return res, nil
			}
			// Keep enough bytes to find a match that spans two reads.
			full -= min(len(buf), max(0, len(pattern)-1))
		} else {
			if !last { // Keep an incomplete last line, however long it is.
				full = wholeLines(buf, rest)
			}
			if line, err = scanLines(buf[:full], line, pattern, count); err != nil {
				return res, err
			}
		}
		if last {
			return res, nil
		}
		buf = buf[:copy(buf, buf[full:])]
	}
}

// wholeLines returns the length of the whole lines in buf, given that the first
// rest bytes contain no newline.
func wholeLines(buf []byte, rest int) int {
	i := bytes.LastIndexByte(buf[rest:], '\n')
	if i < 0 {
		return 0
	}
	return rest + i + 1
}

// scanLines emits the matches in data, which holds whole lines starting with the number line. It returns the number
// of the next line. For speed it searches for pattern first, and only then for the line's boundaries.
func scanLines(data []byte, line int64, pattern []byte, emit func(int64, []byte) error) (int64, error) {
	counted := 0 // line includes the newlines before this offset
	for pos := 0; pos < len(data); {
		i := bytes.Index(data[pos:], pattern)
		if i < 0 {
			break
		}
		begin := pos + bytes.LastIndexByte(data[pos:pos+i], '\n') + 1
		line += int64(bytes.Count(data[counted:begin], newline))
		counted = begin
		end := len(data)
		if j := bytes.IndexByte(data[pos+i:], '\n'); j >= 0 {
			end = pos + i + j
		}
		if err := emit(line, data[begin:end]); err != nil {
			return line, err
		}
		pos = end + 1
	}
	return line + int64(bytes.Count(data[counted:], newline)), nil
}
