package web

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/escape"
)

// A Problem is an error as clients get it (RFC 9457). Its type is urn:tandem: and
// its code, which programs may rely on.
type Problem struct { //nolint:errname // The word of the RFC.
	huma.ErrorModel
	Code      string `json:"code,omitempty" doc:"What went wrong, for programs; also the end of type." example:"not-found"`
	Hint      string `json:"hint,omitempty" doc:"What to do now."`
	Canceller string `json:"canceller,omitempty" doc:"Who canceled the work."`
	Reason    string `json:"reason,omitempty" doc:"Why the work was canceled."`
	Source    string `json:"source,omitempty" doc:"Whose failure it is: name@node of an actor."`
	ErrorType string `json:"error_type,omitempty" doc:"Type of the error at its source."`
	Stack     string `json:"stack,omitempty" doc:"The stack trace of a failure. For canceled work, where it was: its stack trace, or the end of its standard error."`
	Link      string `json:"link,omitempty" doc:"The page of the failed or canceled work in the dashboard, if its address is known."`
	Begun     *bool  `json:"begun,omitempty" doc:"false if it is certain that the work of this request has not begun. Absent or true if it may have."`
	// RetryAfter is also sent as the Retry-After header.
	RetryAfter int `json:"retry_after,omitempty" doc:"After how many seconds to try again."`

	headers http.Header // response headers; [huma.ErrorWithHeaders] adds to them
}

// Problemf returns an error that clients can tell by its code. A new code needs its line in codes.txt.
func Problemf(status int, code, format string, args ...any) *Problem {
	return &Problem{Code: code, ErrorModel: huma.ErrorModel{
		Type: "urn:tandem:" + code, Title: http.StatusText(status), Status: status,
		Detail: actorname.InText(fmt.Sprintf(format, args...)),
	}}
}

// WithHint returns p with a hint at what to do.
func (p *Problem) WithHint(hint string) *Problem {
	p.Hint = hint
	return p
}

// IsRefusal reports whether p says that the work has certainly not begun.
func (p *Problem) IsRefusal() bool { return p.Begun != nil && !*p.Begun }

// WithRetry returns p with the advice to try again after the given number of seconds.
func (p *Problem) WithRetry(seconds int) *Problem {
	p.RetryAfter = seconds
	return p
}

// before returns p for a request that no handler has seen. If that is a POST, which may ask for work, p says that the
// work has not begun.
func (p *Problem) before(method string) *Problem {
	if method == http.MethodPost {
		p.Begun = new(false)
	}
	return p
}

// GetHeaders implements [huma.HeadersError].
func (p *Problem) GetHeaders() http.Header {
	if p.headers == nil {
		p.headers = make(http.Header)
	}
	if p.RetryAfter > 0 {
		p.headers.Set("Retry-After", strconv.Itoa(p.RetryAfter))
	}
	return p.headers
}

// init makes huma's own errors Problems too, both in responses and in the OpenAPI document. Replacing
// huma.NewError is the way that huma provides for this.
func init() {
	huma.NewError = func(status int, detail string, errs ...error) huma.StatusError {
		code := strings.ReplaceAll(strings.ToLower(http.StatusText(status)), " ", "-")
		if status == http.StatusUnprocessableEntity {
			code = "invalid"
		}
		p := Problemf(status, code, "%s", detail)
		for _, err := range errs {
			if err != nil {
				p.Add(err)
			}
		}
		return p
	}
	huma.NewErrorWithContext = func(ctx huma.Context, status int, detail string, errs ...error) huma.StatusError {
		err := huma.NewError(status, detail, errs...)
		// huma blames a client only while it reads the request. An error of a handler gets status 500.
		if p, ok := errors.AsType[*Problem](err); ok && ctx != nil && status < http.StatusInternalServerError {
			return p.before(ctx.Method())
		}
		return err
	}
}

// Write writes p as a complete response.
func (p *Problem) Write(w http.ResponseWriter) {
	maps.Copy(w.Header(), p.GetHeaders())
	w.Header().Set("Content-Type", ProblemJSON)
	var body bytes.Buffer
	_ = huma.DefaultJSONFormat.Marshal(&body, p) // Its members are strings and numbers, or were JSON before.
	text := escape.JSON(body.Bytes())
	w.Header().Set("Content-Length", strconv.Itoa(len(text))) // The answer is complete even if the handler goes on.
	w.WriteHeader(p.Status)
	_, _ = w.Write(text) // The client is gone if it fails.
}

// NotFound returns the handler for requests that match no operation on mux. It responds with 405 if the path
// exists for another method, and with 404 otherwise.
func NotFound(mux *http.ServeMux) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var allow []string
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodDelete} {
			other := r.Clone(r.Context())
			other.Method = method
			if _, pattern := mux.Handler(other); pattern == "/" || pattern == "" {
				continue
			}
			allow = append(allow, method)
			if method == http.MethodGet {
				allow = append(allow, http.MethodHead)
			}
		}
		if len(allow) > 0 {
			all := strings.Join(allow, ", ")
			w.Header().Set("Allow", all)
			Problemf(http.StatusMethodNotAllowed, "method", "%q takes %s", r.URL.Path, all).before(r.Method).Write(w)
			return
		}
		Problemf(http.StatusNotFound, "no-operation", "nothing is at %.200q; /openapi.json says what there is", r.URL.Path).before(r.Method).Write(w)
	}
}
