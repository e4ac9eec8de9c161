package web

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/jsonscan"
)

// StreamOf returns the type of stream that the value of Accept or Content-Type names: [SSE],
// [Lines], or "" if it names neither, as "*/*" does. Of both it returns the one with the higher
// weight (RFC 9110), or else Lines. A weight of 0 refuses a type.
func StreamOf(header string) string {
	kind, best := "", 0.0
	for part := range strings.SplitSeq(header, ",") {
		name, weight := parseRange(part)
		if name != SSE && name != Lines {
			continue
		}
		winsTie := name == Lines && weight == best && weight > 0
		if weight > best || winsTie {
			kind, best = name, weight
		}
	}
	return kind
}

// FormatOf returns the type of stream that Accept names (see [StreamOf]), for a server that can also answer with
// [Frames]. They win if Accept names them, and gives no other stream a higher weight.
func FormatOf(accept string) string {
	kind := StreamOf(accept)
	for part := range strings.SplitSeq(accept, ",") {
		name, weight := parseRange(part)
		acceptsFrames := name == Frames && weight > 0
		if acceptsFrames && (kind == "" || weight >= Quality(accept, kind)) {
			return Frames
		}
	}
	return kind
}

// Quality returns the weight that the value of Accept gives to a media type, or 0 if it does not mention the
// type. The most specific range counts, as RFC 9110 says.
func Quality(accept, mediaType string) (quality float64) {
	if accept == "" {
		return 0
	}
	major, _, _ := strings.Cut(mediaType, "/")
	ranges, best := []string{"*/*", major + "/*", mediaType}, -1
	for part := range strings.SplitSeq(accept, ",") {
		name, weight := parseRange(part)
		if i := slices.Index(ranges, name); i > best {
			quality, best = weight, i
		}
	}
	return quality
}

// parseRange returns the media range in one element of Accept, and its weight. The name is in lower case, and
// empty if the element is malformed.
func parseRange(element string) (name string, weight float64) {
	// Package mime is slow, and most clients name only these types.
	switch name, q, hasWeight := strings.Cut(strings.TrimLeft(element, " "), ";q="); name {
	case "*/*", JSON, Bytes, Lines, Frames, SSE:
		if !hasWeight {
			return name, 1
		}
		if weight, err := strconv.ParseFloat(q, 64); err == nil {
			return name, weight
		}
	}
	name, params, _ := mime.ParseMediaType(element)
	weight, err := strconv.ParseFloat(params["q"], 64)
	if err != nil {
		weight = 1
	}
	return name, weight
}

// A Stream writes events in one of two formats: server-sent events, or a JSON
// document per line.
type Stream struct {
	w       http.ResponseWriter
	control *http.ResponseController
	lines   bool
	burst   *bufio.Writer // Holds events from SendBytes or Append, and all that follows them, until Flush or End.
}

// bursts has the buffers of streams. Without one, each event would take a deadline, and raw bytes several system calls.
var bursts = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, writePart) }}

// out returns where events are written.
func (s *Stream) out() io.Writer {
	if s.burst != nil {
		return s.burst
	}
	return s.w
}

// beginBurst makes s collect events in a buffer.
func (s *Stream) beginBurst() {
	if s.burst == nil {
		s.burst = bursts.Get().(*bufio.Writer)
		s.burst.Reset(s.w)
	}
}

// NewStream starts a streaming response: JSON lines if lines is set, and server-sent events otherwise.
func NewStream(w http.ResponseWriter, lines bool) *Stream {
	w.Header().Set("Content-Type", SSE)
	if lines {
		w.Header().Set("Content-Type", Lines)
	}
	w.Header().Set("X-Accel-Buffering", "no") // Ask proxies not to buffer events.
	return &Stream{w: w, control: http.NewResponseController(w), lines: lines}
}

// NewFrames starts a streaming response of the type [Frames].
func NewFrames(w http.ResponseWriter) *Stream {
	s := NewStream(w, true)
	w.Header().Set("Content-Type", Frames)
	return s
}

// SendBytes writes an event of [Frames] that is followed by raw bytes. The event must state their number.
func (s *Stream) SendBytes(event any, data []byte) error {
	s.beginBurst()
	if err := s.Send("", "", event); err != nil {
		return err
	}
	_, err := s.out().Write(data)
	return err
}

// AppendBytes is [Stream.SendBytes] for an event that encode appends to a buffer, as one line of JSON.
func (s *Stream) AppendBytes(encode func([]byte) []byte, data []byte) error {
	if err := s.Append("", "", encode); err != nil {
		return err
	}
	_, err := s.burst.Write(data)
	return err
}

// SendOnly writes the only event of a response in [Frames], followed by raw bytes. The response then has a length, so
// large bytes need no chunks and no copy, and the client can read them into one buffer. The event has size bytes. They
// begin with data, and the caller writes the others to the response.
func (s *Stream) SendOnly(event any, size int, data []byte) error {
	line, err := encodeEvent(event)
	if err != nil {
		return err
	}
	s.w.Header().Set("Content-Length", strconv.Itoa(len(line)+1+size))
	if _, err = s.w.Write(append(line, '\n')); err == nil {
		_, err = s.w.Write(data)
	}
	return err
}

// Lines reports whether a document per line is written.
func (s *Stream) Lines() bool { return s.lines }

// Send writes one event of the given kind, which may stay in a buffer until Flush. A browser that reconnects
// resumes after id, which may be empty.
func (s *Stream) Send(kind, id string, event any) error {
	data, err := encodeEvent(event)
	if err != nil {
		return err
	}
	if s.lines {
		_, err = s.out().Write(append(data, '\n'))
		return err
	}
	_, err = fmt.Fprintf(s.out(), "%s%s\n\n", eventHead(kind, id), data)
	return err
}

// Append writes an event that encode appends to a buffer, as one line of JSON. The event is lost unless Flush or End
// follows.
func (s *Stream) Append(kind, id string, encode func([]byte) []byte) error {
	s.beginBurst()
	text, tail := s.burst.AvailableBuffer(), "\n"
	if !s.lines {
		text, tail = append(text, eventHead(kind, id)...), "\n\n"
	}
	_, err := s.burst.Write(append(encode(text), tail...))
	return err
}

// SendWith writes event, an object, with one more member, whose value is JSON already. It makes no copy of that value.
func (s *Stream) SendWith(kind, id string, event any, name string, value []byte) error {
	data, err := encodeEvent(event)
	if err != nil {
		return err
	}
	if !jsonscan.IsCompact(value) && (!json.Valid(value) || bytes.ContainsAny(value, "\r\n")) {
		return fmt.Errorf("encode event: %s is not one line of JSON", name)
	}
	head, tail := fmt.Sprintf("%s,%q:", data[:len(data)-1], name), "}\n"
	if !s.lines {
		head, tail = eventHead(kind, id)+head, "}\n\n"
	}
	for _, part := range [][]byte{[]byte(head), value, []byte(tail)} {
		if _, err := s.out().Write(part); err != nil {
			return err
		}
	}
	return nil
}

// encodeEvent returns event as JSON without a newline. Commands print the values in it as they arrive, so it does not
// escape <, > and & as [json.Marshal] would.
func encodeEvent(event any) ([]byte, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if err := e.Encode(event); err != nil {
		return nil, fmt.Errorf("encode event: %w", err)
	}
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), nil
}

// eventHead returns the fields that precede the data of a server-sent event.
func eventHead(kind, id string) string {
	if id != "" {
		id = "id: " + id + "\n"
	}
	return id + "event: " + oneLine.Replace(kind) + "\ndata: "
}

// oneLine removes line breaks, so that text from another node cannot inject events.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// Comment writes and flushes a comment, which readers of server-sent events ignore, as a heartbeat. If id is not
// empty, clients resume after it.
func (s *Stream) Comment(text, id string) error {
	if id != "" {
		id = "id: " + id + "\n"
	}
	_, err := fmt.Fprintf(s.out(), ": %s\n%s\n", text, id)
	return errors.Join(err, s.Flush())
}

// Flush sends what was written.
func (s *Stream) Flush() error {
	if err := s.End(); err != nil {
		return err
	}
	return s.control.Flush()
}

// End may replace the last Flush, if the handler is about to return. The server then sends the last events and the
// end of the response in one write.
func (s *Stream) End() error {
	if b := s.burst; b != nil {
		if err := b.Flush(); err != nil {
			return err
		}
		s.burst = nil
		b.Reset(nil)
		bursts.Put(b)
	}
	return nil
}
