// Package webcore has the parts of package web that the library needs. Each Go program can join a server, and so links
// this package.
package webcore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strconv"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/escape"
)

// ProblemJSON is the media type of a [Problem].
const ProblemJSON = "application/problem+json"

// A Problem is an error as clients get it (RFC 9457). Its type is urn:tandem: and
// its code, which programs may rely on. Its first fields are those of huma.ErrorModel.
type Problem struct { //nolint:errname // The word of the RFC.
	Type     string         `json:"type,omitempty" format:"uri" default:"about:blank" example:"https://example.com/errors/example" doc:"A URI reference to human-readable documentation for the error."`
	Title    string         `json:"title,omitempty" example:"Bad Request" doc:"A short, human-readable summary of the problem type. This value should not change between occurrences of the error."`
	Status   int            `json:"status,omitempty" example:"400" doc:"HTTP status code"`
	Detail   string         `json:"detail,omitempty" example:"Property foo is required but is missing." doc:"A human-readable explanation specific to this occurrence of the problem."`
	Instance string         `json:"instance,omitempty" format:"uri" example:"https://example.com/error-log/abc123" doc:"A URI reference that identifies the specific occurrence of the problem."`
	Errors   []*ErrorDetail `json:"errors,omitempty" doc:"Optional list of individual error details"`

	Code        string   `json:"code,omitempty" doc:"What went wrong, for programs; also the end of type." example:"not-found"`
	Hint        string   `json:"hint,omitempty" doc:"What to do now."`
	Canceller   string   `json:"canceller,omitempty" doc:"Who canceled the work."`
	Reason      string   `json:"reason,omitempty" doc:"Why the work was canceled."`
	Source      string   `json:"source,omitempty" doc:"Whose failure it is: name@node of an actor."`
	ErrorType   string   `json:"error_type,omitempty" doc:"Type of the error at its source."`
	Interrupted bool     `json:"interrupted,omitempty" doc:"The work has neither failed by itself, nor has anybody asked to cancel it: a drain, a lost link or a failure beside it has ended it."`
	Grace       string   `json:"grace,omitempty" doc:"With the error_type too_slow: how long the handler of source has had to end after its cancel."`
	Rejected    bool     `json:"rejected,omitempty" doc:"With the code failed: a Go actor has rejected the argument, so the fault is the caller's."`
	Stack       string   `json:"stack,omitempty" doc:"The stack trace of a failure. For canceled work, where it was: its stack trace, or the end of its standard error."`
	Link        string   `json:"link,omitempty" doc:"The page of the failed or canceled work in the dashboard, if its address is known."`
	Begun       *bool    `json:"begun,omitempty" doc:"false if it is certain that the work of this request has not begun. Absent or true if it may have."`
	Limit       int64    `json:"limit,omitempty" doc:"With the code too-large, how many bytes are allowed, if that is known."`
	Stopped     []string `json:"stopped,omitempty" doc:"If the cancel of an owner's work or of several actors has failed in part, what it has canceled, for people."`
	// RetryAfter is also sent as the Retry-After header.
	RetryAfter int `json:"retry_after,omitempty" doc:"After how many seconds to try again."`

	headers http.Header // response headers; huma.ErrorWithHeaders adds to them
}

// Problemf returns an error that clients can tell by its code. A new code needs its line in codes.txt of package web.
func Problemf(status int, code, format string, args ...any) *Problem {
	return &Problem{
		Code: code, Type: "urn:tandem:" + code, Title: http.StatusText(status), Status: status,
		Detail: actorname.InText(fmt.Sprintf(format, args...)),
	}
}

// WithHint returns p with a hint at what to do.
func (p *Problem) WithHint(hint string) *Problem {
	p.Hint = hint
	return p
}

// WithLimit returns p with the number of bytes that are allowed.
func (p *Problem) WithLimit(limit int64) *Problem {
	p.Limit = limit
	return p
}

// WithStopped returns p with descriptions of what a cancel has reached before it has failed.
func (p *Problem) WithStopped(what []string) *Problem {
	p.Stopped = what
	return p
}

// IsRefusal reports whether p says that the work has certainly not begun.
func (p *Problem) IsRefusal() bool { return p.Begun != nil && !*p.Begun }

// WithRetry returns p with the advice to try again after the given number of seconds.
func (p *Problem) WithRetry(seconds int) *Problem {
	p.RetryAfter = seconds
	return p
}

// Before returns p for a request that no handler has seen. If that is a POST, which may ask for work, p says that the
// work has not begun.
func (p *Problem) Before(method string) *Problem {
	if method == http.MethodPost {
		p.Begun = new(false)
	}
	return p
}

// GetHeaders implements huma.HeadersError.
func (p *Problem) GetHeaders() http.Header {
	if p.headers == nil {
		p.headers = make(http.Header)
	}
	if p.RetryAfter > 0 {
		p.headers.Set("Retry-After", strconv.Itoa(p.RetryAfter))
	}
	return p.headers
}

// Write writes p as a complete response.
func (p *Problem) Write(w http.ResponseWriter) {
	maps.Copy(w.Header(), p.GetHeaders())
	w.Header().Set("Content-Type", ProblemJSON)
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(p) // Its members are strings and numbers, or were JSON before.
	text := escape.JSON(body.Bytes())
	w.Header().Set("Content-Length", strconv.Itoa(len(text))) // The answer is complete even if the handler goes on.
	w.WriteHeader(p.Status)
	_, _ = w.Write(text) // The client is gone if it fails.
}

// Error returns the detail of p.
func (p *Problem) Error() string { return p.Detail }

// GetStatus implements huma.StatusError.
func (p *Problem) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (*Problem) ContentType(negotiated string) string {
	if negotiated == "application/json" {
		return ProblemJSON
	}
	return negotiated
}

// An ErrorDetail is one mistake in a request.
type ErrorDetail struct {
	Message  string `json:"message,omitempty" doc:"Error message text"`
	Location string `json:"location,omitempty" doc:"Where the error occurred, e.g. 'body.items[3].tags' or 'path.thing-id'"`
	Value    any    `json:"value,omitempty" doc:"The value at the given location"`
}
