package httpworker

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"unicode/utf8"
)

// endOfStream is the message with which servers in the style of OpenAI end a stream.
const endOfStream = "[DONE]"

// errEndOfStream stops the reading of a stream at the message "[DONE]".
var errEndOfStream = errors.New("end of stream")

// A tooLargeError is the error for a result or message of more bytes than its value.
type tooLargeError int

func (limit tooLargeError) Error() string {
	return fmt.Sprintf("the answer, or one of its messages, is larger than the limit of %d bytes", int(limit))
}

// An answer reads the body of a response.
type answer struct {
	body  io.Reader // Decompressed.
	media string    // The Content-Type, without parameters.
	limit int       // The most bytes of a result or message.
	send  func(json.RawMessage) error

	hasTextEvents bool // Events are text, and not JSON. They have no type of their own, so the settings say it.

	streamed bool            // The answer consists of messages, and has no result.
	last     json.RawMessage // The latest message.
}

// newAnswer returns a reader for the body of resp, which it decompresses if needed. The messages of a streamed body go
// to send. limit is the most bytes of one message or of the result.
func newAnswer(resp *http.Response, limit int, send func(json.RawMessage) error) (a *answer, err error) {
	a = &answer{body: resp.Body, limit: limit, send: send}
	a.media, _, _ = mime.ParseMediaType(resp.Header.Get("Content-Type"))
	switch coding := strings.ToLower(resp.Header.Get("Content-Encoding")); {
	case coding == "" || coding == "identity" || resp.ContentLength == 0:
		return a, nil
	case coding == "gzip": // Some servers compress although the request asks them not to.
		a.body, err = gzip.NewReader(resp.Body)
	default:
		err = fmt.Errorf("the answer has the unsupported Content-Encoding %q; turn off compression in the server", coding)
	}
	return a, err
}

// read reads the whole answer and returns its result: JSON, bytes, or nil if there is none. The error is
// errEndOfStream if the server has marked the end of its stream.
//
// The media type decides: events and lines of JSON are sent as messages, text becomes a JSON string, and anything else
// stays bytes. A body without a type counts as text.
func (a *answer) read() (result any, err error) {
	switch a.media {
	case "text/event-stream":
		a.streamed = true
		return nil, a.readEvents()
	case "application/x-ndjson", "application/ndjson", "application/jsonl", "application/x-jsonl",
		"application/jsonlines", "application/x-jsonlines", "application/json-lines", "application/stream+json":
		a.streamed = true
		return nil, a.readLines()
	}
	if a.media == "application/json" || strings.HasSuffix(a.media, "+json") {
		return a.readJSON()
	}
	// The budget fails the read if the body exceeds the limit.
	data, err := io.ReadAll(&budget{a.body, a.limit, a.limit})
	mayBeText := a.media == "" || strings.HasPrefix(a.media, "text/") || strings.HasSuffix(a.media, "xml")
	switch {
	case err != nil || len(data) == 0:
		return nil, err
	case !mayBeText || !utf8.Valid(data):
		return data, nil
	}
	return jsonString(data), nil
}

// readJSON reads one JSON value as the result. Some servers give this media type to lines of JSON, so a second
// value makes all values messages.
func (a *answer) readJSON() (result any, err error) {
	body := &budget{r: a.body, limit: a.limit}
	decoder := json.NewDecoder(body)
	var first json.RawMessage
	for {
		var v json.RawMessage
		// The size limit applies to each value, not to the whole body.
		body.left = a.limit
		err := decoder.Decode(&v)
		if _, isSyntax := errors.AsType[*json.SyntaxError](err); isSyntax {
			return nil, fmt.Errorf("the answer has the Content-Type %s, but is not JSON: %w", a.media, err)
		}
		v = validUTF8(v)
		switch {
		// There is no result if the values were sent as messages, or the body was empty.
		case errors.Is(err, io.EOF) && (a.streamed || first == nil):
			return nil, nil
		case errors.Is(err, io.EOF):
			return first, nil
		case err != nil:
			return nil, err
		case first == nil:
			first = v
		case a.streamed:
			err = a.emit(v)
		default:
			// This is the second value, so the body is a stream after all.
			a.streamed = true
			if err = a.emit(first); err == nil {
				err = a.emit(v)
			}
		}
		if err != nil {
			return nil, err
		}
	}
}

// readLines sends each line of JSON in the body as a message, and skips empty lines. The line "[DONE]" ends the stream,
// as in OpenAI's API.
func (a *answer) readLines() error {
	number := 0
	return a.eachLine(func(line []byte) error {
		number++
		switch line = bytes.TrimSpace(line); {
		case len(line) == 0:
			return nil
		case string(line) == endOfStream:
			return errEndOfStream
		case !json.Valid(line):
			return fmt.Errorf("the answer has the Content-Type %s, but line %d is not JSON", a.media, number)
		}
		return a.emit(bytes.Clone(validUTF8(line)))
	})
}

// readEvents reads server-sent events as messages, see
// https://html.spec.whatwg.org/multipage/server-sent-events.html#event-stream-interpretation.
func (a *answer) readEvents() error {
	var name string
	var data []byte // Each line has its newline.
	dispatch := func() error {
		defer func() { name, data = "", nil }()
		if data == nil {
			return nil
		}
		return a.event(name, data[:len(data)-1])
	}
	err := a.eachLine(func(line []byte) error {
		if len(line) == 0 {
			return dispatch()
		}
		field, text, _ := bytes.Cut(line, []byte(":"))
		text = bytes.TrimPrefix(text, []byte(" "))
		switch string(field) {
		case "event":
			name = string(text)
		case "error": // Older versions of llama.cpp report errors in this field.
			return a.event("error", text)
		case "data":
			if len(data)+len(text) > a.limit {
				return tooLargeError(a.limit)
			}
			data = append(append(data, text...), '\n')
		}
		return nil
	})
	if err != nil {
		return err
	}
	return dispatch() // Some servers leave out the last empty line.
}

// event passes on one server-sent event as a message. "[DONE]" ends the stream, as in OpenAI's API, and an event named
// error fails the job. An event with a custom name is wrapped in an object, so that the caller sees the name.
func (a *answer) event(name string, data []byte) error {
	switch {
	case string(data) == endOfStream:
		return errEndOfStream
	case name == "error":
		return streamError(data)
	}
	v, err := a.eventData(data)
	if err != nil {
		return err
	}
	if name != "" && name != "message" {
		v = fmt.Appendf(nil, `{"event":%s,"data":%s}`, jsonString([]byte(name)), v)
	}
	return a.emit(v)
}

// eventData returns the data of an event as JSON. Without data, as in an event that only marks the end, that is null.
func (a *answer) eventData(data []byte) (json.RawMessage, error) {
	switch {
	case a.hasTextEvents:
		return jsonString(data), nil
	case len(data) == 0:
		return json.RawMessage("null"), nil
	case !json.Valid(data):
		return nil, errors.New("a server-sent event is not JSON; if the server sends text, add the endpoint to the pool's http.text_events")
	}
	return validUTF8(data), nil
}

func (a *answer) emit(v json.RawMessage) error {
	a.last = v
	return a.send(v)
}

// errorInLastMessage returns an error if the last message is an object with nothing but an error in it. That is how
// OpenAI's API, vLLM and Ollama report a failure after they have sent the status.
func (a *answer) errorInLastMessage() error {
	var members map[string]any
	if json.Unmarshal(a.last, &members) != nil {
		return nil
	}
	// A member that names the type of the error may accompany it.
	delete(members, "error_type")
	switch members["error"].(type) {
	case string, map[string]any:
		if len(members) == 1 {
			return streamError(a.last)
		}
	}
	return nil
}

func streamError(data []byte) error {
	return fmt.Errorf("the server ended its stream with an error: %s", messageOf(data))
}

// eachLine calls f for each line of the body, as soon as the line has arrived. Lines end with LF, CR or CRLF.
func (a *answer) eachLine(f func(line []byte) error) error {
	const overhead = 16 // Room for the name of a field, and the end of the line.
	lines := bufio.NewScanner(a.body)
	lines.Buffer(nil, a.limit+overhead)
	var afterCR bool // The last line ended with CR, so an LF that follows belongs to that ending.
	var searched int // The bytes at the start of data that have no line ending.
	lines.Split(func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		if afterCR && len(data) > 0 && data[0] == '\n' {
			advance, data = 1, data[1:]
		}
		// Keep waiting for that LF only if no byte has arrived since the CR.
		afterCR = afterCR && advance+len(data) == 0
		if i := bytes.IndexAny(data[searched:], "\r\n"); i >= 0 {
			i, searched = i+searched, 0
			afterCR = data[i] == '\r'
			return advance + i + 1, data[:i], nil
		}
		if atEOF && len(data) > 0 && lines.Err() == nil { // After an error, the rest is only a part of a line.
			searched = 0
			return advance + len(data), data, nil
		}
		searched = len(data)
		return advance, nil, nil
	})
	for isFirst := true; lines.Scan(); isFirst = false {
		line := lines.Bytes()
		if isFirst { // A stream may begin with a byte order mark.
			line = bytes.TrimPrefix(line, []byte("\uFEFF"))
		}
		if err := f(line); err != nil {
			return err
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return tooLargeError(a.limit)
	}
	return lines.Err()
}

// A budget is a reader that fails once more than left bytes were read.
type budget struct {
	r           io.Reader
	left, limit int
}

// Read reads at most one byte more than is left, which tells a body that just fits from one that is too large.
func (b *budget) Read(p []byte) (int, error) {
	n, err := b.r.Read(p[:min(len(p), b.left+1)])
	if b.left -= n; b.left < 0 {
		return 0, tooLargeError(b.limit)
	}
	return n, err
}

// validUTF8 replaces the bytes of text that are not UTF-8, as browsers do. A token of a model may end in the
// middle of a character.
func validUTF8(text []byte) []byte {
	if utf8.Valid(text) {
		return text
	}
	return bytes.ToValidUTF8(text, []byte("\uFFFD"))
}

// jsonString returns text as a JSON string, without escapes for HTML and without the encoder's final newline.
func jsonString(text []byte) json.RawMessage {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(string(text)) // Every string can be encoded.
	return bytes.TrimSpace(b.Bytes())
}

// maxQuote is how many characters of a server's message an error quotes.
const maxQuote = 2000

// messageOf returns the message in the body of an error. It knows the common forms of JSON, and takes any other
// body as the message.
func messageOf(body []byte) string {
	var members map[string]any
	_ = json.Unmarshal(body, &members) // If it is no object, it has no members.
	text := func(v any) string { s, _ := v.(string); return s }
	inner, _ := members["error"].(map[string]any)
	message := cmp.Or(text(inner["message"]), text(members["message"]), text(members["detail"]), text(members["error"]), string(validUTF8(body)))
	return fmt.Sprintf("%.*s", maxQuote, strings.TrimSpace(message))
}
