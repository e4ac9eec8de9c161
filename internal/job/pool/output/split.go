package output

import (
	"bytes"
	"io"
	"math"
	"strconv"
)

// What follows the secret of a [Router] in the output of a worker.
const (
	beginsMark = '-' // The label of a job, and a newline; see [Tail].
	beginsTag  = '>' // The id of a job, a space, a length and a newline. So many bytes of that job follow.
)

// untagged stands for the id of a job if text has no tag.
const untagged = math.MaxUint64

// maxHeader is the length of the longest mark or tag.
const maxHeader = 256

// A splitter finds the marks and tags in one output of a worker. Jobs get neither, and the log gets no tags.
type splitter struct {
	router   *Router
	secret   []byte
	log      io.Writer
	isStderr bool

	held []byte // The possible start of a mark or tag.
	job  uint64 // The job of the latest tag.
	left int    // How many of its bytes have yet to come.
}

// Write passes the worker's output p to the jobs and the log. The output has header lines that assign text to jobs. A
// header may be split across writes, so its possible start waits in s.held. An empty write is a flush: the held bytes
// then pass as plain text of no particular job.
func (s *splitter) Write(p []byte) (int, error) {
	data := p
	if len(s.held) > 0 {
		data = append(s.held, p...)
		s.held = nil
	}
	if len(p) == 0 {
		s.pass(untagged, data)
		return 0, nil
	}
	for len(data) > 0 {
		data = data[s.next(data):]
	}
	return len(p), nil
}

// next consumes the first part of data, a worker's output, and returns the length of that part. The worker inserts
// header lines, which begin with s.secret to set them apart from what jobs print. A header is either a mark, which
// tells the log where a job begins, or a tag, which assigns the next s.left bytes to s.job. A part is a header, tagged
// text or untagged text.
func (s *splitter) next(data []byte) int {
	if s.left > 0 {
		n := min(s.left, len(data))
		s.left -= n
		return s.pass(s.job, data[:n])
	}
	if n := s.plainLength(data); n > 0 {
		return s.pass(untagged, data[:n])
	}
	end := bytes.IndexByte(data[:min(len(data), maxHeader)], '\n')
	isLine := end >= 0
	switch {
	case !isLine && len(data) < maxHeader: // The rest of the header may come with the next write.
		s.held = bytes.Clone(data)
		return len(data)
	case isLine && data[len(s.secret)] == beginsMark:
		_, _ = s.log.Write(data[:end+1])
		return end + 1
	case isLine && data[len(s.secret)] == beginsTag && s.readTag(data[len(s.secret)+1:end]):
		return end + 1
	}
	// The secret begins no valid header, as when the worker prints its environment. It passes as plain text.
	return s.pass(untagged, data[:len(s.secret)])
}

// plainLength returns how many leading bytes of data are plain text, which ends at the secret that begins each header
// line. If data ends with a prefix of the secret, that is excluded too, because the next write may complete it.
func (s *splitter) plainLength(data []byte) int {
	if i := bytes.Index(data, s.secret); i >= 0 {
		return i
	}
	i := max(0, len(data)-len(s.secret))
	for !bytes.HasPrefix(s.secret, data[i:]) {
		i++
	}
	return i
}

// readTag parses "ID LENGTH", by which a worker announces that the next LENGTH bytes belong to the job ID. If text is
// valid, readTag records both and returns true.
func (s *splitter) readTag(text []byte) bool {
	id, length, _ := bytes.Cut(text, []byte(" "))
	job, idErr := strconv.ParseUint(string(id), 10, 64)
	left, lengthErr := strconv.ParseUint(string(length), 10, 16)
	if idErr != nil || lengthErr != nil {
		return false
	}
	s.job, s.left = job, int(left)
	return true
}

// pass sends text to the running jobs that may read it and to the node's log, and returns its length. job is the id of
// the job that wrote text, or [untagged] if that is not known.
func (s *splitter) pass(job uint64, text []byte) int {
	if len(text) > 0 {
		s.router.route(job, s.isStderr, text)
		_, _ = s.log.Write(text)
	}
	return len(text)
}
