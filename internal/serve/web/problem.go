package web

import (
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// A Problem is an error as clients get it.
type Problem = webcore.Problem //nolint:errname // The word of the RFC.

// Problemf returns an error that clients can tell by its code. A new code needs its line in codes.txt.
func Problemf(status int, code, format string, args ...any) *Problem {
	return webcore.Problemf(status, code, format, args...)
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
