package httpworker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/worker"
)

const (
	// exitWait is how long a job whose connection broke waits for the exit of the program. The pool then
	// reports the exit status, which says more than the broken connection.
	exitWait = 250 * time.Millisecond
	// maxErrorBody is how many bytes of an answer with an error status are read.
	maxErrorBody = 64 << 10
)

// An argument is the argument of a job: JSON, or raw bytes.
type argument struct {
	data  []byte
	isRaw bool
}

// UnmarshalJSON implements [json.Unmarshaler].
func (a *argument) UnmarshalJSON(data []byte) error {
	*a = argument{data: bytes.Clone(data)}
	return nil
}

// UnmarshalBinary implements [encoding.BinaryUnmarshaler].
func (a *argument) UnmarshalBinary(data []byte) error {
	*a = argument{data: data, isRaw: true}
	return nil
}

// isNone reports whether the caller gave no argument.
func (a argument) isNone() bool { return !a.isRaw && (len(a.data) == 0 || string(a.data) == "null") }

// A failure is the error of a job. kind is its type for callers and in telemetry.
type failure struct {
	error
	kind string
}

// ErrorType returns the type of the error.
func (f failure) ErrorType() string { return f.kind }

// sizeLimit returns how many bytes a result or message of the job in ctx may have.
func sizeLimit(ctx context.Context) int { return cmp.Or(worker.JobOf(ctx).MaxBytes, worker.MaxFrame) }

// forward runs one job as an HTTP request. It passes the messages of a streamed answer to send, and returns the result.
// When ctx is done, the connection is closed, which is how HTTP tells a server to stop.
func (s *Server) forward(ctx context.Context, r route, arg argument, send func(json.RawMessage) error) (any, error) {
	req, err := s.jobRequest(ctx, r, arg)
	if err != nil {
		return nil, worker.BadRequest(failure{fmt.Errorf("%v: %w", r, err), "http_argument"})
	}
	// The health checks excuse a silent server while it runs a job, and take any data from it as a sign of life.
	defer s.trackRunningJob()()
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return nil, s.connectionError(ctx, r, err)
	}
	defer func() { _ = resp.Body.Close() }()
	s.noteActivity()
	a, err := newAnswer(resp, sizeLimit(ctx), func(v json.RawMessage) error { s.noteActivity(); return send(v) })
	a.hasTextEvents = r.hasTextEvents
	if resp.StatusCode/100 != 2 {
		// If the body cannot be decompressed, the status alone is reported.
		if err != nil {
			return nil, statusError(r, resp, http.NoBody)
		}
		return nil, statusError(r, resp, a.body)
	}
	var result any
	if err == nil {
		result, err = a.read()
	}
	// Without a length or chunks, the body ends with the connection, so a crash looks like a success. Check that the
	// server still lives, but only briefly if the result is a JSON object or array, which shows its own end.
	isUnframed := resp.ContentLength < 0 && len(resp.TransferEncoding) == 0
	if err == nil && isUnframed && s.isGone(ctx, goneTimeoutAfter(result)) {
		err = io.ErrUnexpectedEOF
	}
	// A stream that ended regularly, by EOF or by "[DONE]", may still report a failure in its last message.
	if err == nil || errors.Is(err, errEndOfStream) {
		err = a.errorInLastMessage()
	}
	if _, isNet := errors.AsType[*net.OpError](err); isNet || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, s.connectionError(ctx, r, err)
	}
	if err != nil {
		return nil, failure{fmt.Errorf("%v: %w", r, err), "http_answer"}
	}
	return result, nil
}

// request returns a request to the server, with the headers of the settings. It asks for no compression, which would
// hold back the messages of a stream.
func (s *Server) request(ctx context.Context, r route, body []byte) *http.Request {
	r.target.Scheme, r.target.Host = "http", s.addr.String()
	req := &http.Request{Method: r.method, URL: &r.target, Header: http.Header{"Accept": {"*/*"}, "Accept-Encoding": {"identity"}}}
	if len(body) > 0 {
		req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	for name, value := range s.cfg.Headers {
		req.Header.Set(name, value)
	}
	// net/http ignores a Host header, and uses this field instead.
	req.Host = req.Header.Get("Host")
	return req.WithContext(ctx)
}

// jobRequest builds the HTTP request for a job. The argument becomes the body, or the query if the method has no body.
// Configured headers override the content type and the tracing headers. An error is the caller's fault.
func (s *Server) jobRequest(ctx context.Context, r route, arg argument) (req *http.Request, err error) {
	var body []byte
	if !arg.isNone() {
		if r.hasBody() {
			body = arg.data
		} else if r.target.RawQuery, err = addQuery(r.target, arg); err != nil {
			return nil, err
		}
	}
	req = s.request(ctx, r, body)
	byDefault := func(name, value string) {
		if value != "" && req.Header.Get(name) == "" {
			req.Header.Set(name, value)
		}
	}
	if arg.isRaw {
		byDefault("Content-Type", "application/octet-stream")
	} else if body != nil {
		byDefault("Content-Type", "application/json")
	}
	job := worker.JobOf(ctx)
	byDefault("Traceparent", job.Traceparent)
	byDefault("Tracestate", job.Tracestate)
	byDefault("Baggage", job.Baggage)
	byDefault("X-Request-Id", worker.InfoOf(ctx).ID)
	return req, nil
}

// addQuery returns the query of target with the members of arg added. They cannot replace what the settings say.
func addQuery(target url.URL, arg argument) (string, error) {
	var members map[string]json.RawMessage
	if arg.isRaw || json.Unmarshal(arg.data, &members) != nil {
		return "", errors.New(`the argument becomes the query, so it must be an object like {"name": "value"}`)
	}
	query := url.Values{}
	for name, v := range members {
		if target.Query().Has(name) {
			return "", fmt.Errorf("the settings of the pool fix the parameter %q; leave it out", name)
		}
		var items []json.RawMessage
		if json.Unmarshal(v, &items) != nil { // A list repeats the parameter, and null leaves it out.
			items = []json.RawMessage{v}
		}
		for _, item := range items {
			text := string(item)
			if item[0] == '{' || item[0] == '[' {
				return "", fmt.Errorf("the argument becomes the query, so %q must be a string, a number, a boolean or a list of these", name)
			}
			// This unquotes a string. A number or a boolean fails to decode, and keeps its JSON text.
			_ = json.Unmarshal(item, &text)
			query.Add(name, text)
		}
	}
	return strings.Trim(target.RawQuery+"&"+query.Encode(), "&"), nil
}

// statusError returns the error for an answer whose status is not 2xx, with the message from body. A 4xx status is
// blamed on the job's caller.
func statusError(r route, resp *http.Response, body io.Reader) error {
	text := fmt.Sprintf("%v: the server answered %s", r, statusOf(resp))
	data, _ := io.ReadAll(io.LimitReader(body, maxErrorBody)) // A part of the message is better than none.
	// The body of a redirect is left out: statusOf names its location instead.
	if message := messageOf(data); message != "" && resp.StatusCode/100 != 3 {
		text += ": " + message
	}
	err := failure{errors.New(text), fmt.Sprintf("http_%d", resp.StatusCode)}
	if resp.StatusCode/100 == 4 {
		return worker.BadRequest(err)
	}
	return err
}

// statusOf describes the status of resp.
func statusOf(resp *http.Response) string {
	text := strings.TrimSpace(fmt.Sprintf("%d %s", resp.StatusCode, http.StatusText(resp.StatusCode)))
	if to := resp.Header.Get("Location"); to != "" && resp.StatusCode/100 == 3 {
		to, _, _ = strings.Cut(to, "?") // The query may repeat the job's argument, which other owners must not read.
		text += fmt.Sprintf(", with the location %.200q; a pool follows no redirect, so put the final path in its settings", to)
	}
	return text
}

// connectionError returns the error of a job whose connection failed. It first waits for exitWait: if the server
// crashed, the pool reports its exit status instead, which says more.
func (s *Server) connectionError(ctx context.Context, r route, err error) error {
	// ctx ends if the job is canceled, or the server's process exits.
	if !pause(ctx, exitWait) {
		return context.Cause(ctx)
	}
	what := "the connection to the server broke before the answer was complete"
	if isDialError(err) {
		what = "the server does not accept connections"
	}
	return failure{fmt.Errorf("%v: %s: %w", r, what, err), "http_connection"}
}
