package web

import (
	"errors"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// A Problem is an error as clients get it.
type Problem = webcore.Problem //nolint:errname // The word of the RFC.

// Problemf returns an error that clients can tell by its code. A new code needs its line in codes.txt.
func Problemf(status int, code, format string, args ...any) *Problem {
	return webcore.Problemf(status, code, format, args...)
}

// detailOf returns err as a part of a problem, with its place in the request if huma knows that.
func detailOf(err error) *webcore.ErrorDetail {
	if d, ok := errors.AsType[*huma.ErrorDetail](err); ok {
		return &webcore.ErrorDetail{Message: d.Message, Location: d.Location, Value: d.Value}
	}
	return &webcore.ErrorDetail{Message: err.Error()}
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
				p.Errors = append(p.Errors, detailOf(err))
			}
		}
		return p
	}
	huma.NewErrorWithContext = func(ctx huma.Context, status int, detail string, errs ...error) huma.StatusError {
		err := huma.NewError(status, detail, errs...)
		// huma blames a client only while it reads the request. An error of a handler gets status 500.
		if p, ok := errors.AsType[*Problem](err); ok && ctx != nil && status < http.StatusInternalServerError {
			return p.Before(ctx.Method())
		}
		return err
	}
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
			Problemf(http.StatusMethodNotAllowed, "method", "%q takes %s", r.URL.Path, all).Before(r.Method).Write(w)
			return
		}
		Problemf(http.StatusNotFound, "no-operation", "nothing is at %.200q; /openapi.json says what there is", r.URL.Path).Before(r.Method).Write(w)
	}
}
