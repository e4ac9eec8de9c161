package gateway

import (
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Up to release 0.6, the Python package sends and reads tags without saying so. This file recognizes it.

// isEarlierPython reports whether a request is from the client of such a package. Its user may have replaced User-Agent,
// so the headers of its streams and those of its other requests count, too.
func isEarlierPython(h http.Header) bool {
	agent, accept := h.Get("User-Agent"), h.Get("Accept")
	switch {
	case h.Get(api.HeaderReads) != "", strings.HasPrefix(agent, "Go-http-client/"):
		return false
	case agent == "tandem-python", accept == web.Frames+", "+web.Lines+";q=0.5":
		return true
	}
	isOurs := h.Get("X-Tandem-Unattended") != "" || h.Get(web.HeaderPart) != ""
	return isOurs && accept == "" && h.Get("Accept-Encoding") == ""
}

// isEarlierApp reports whether a request for the results of earlier work is from an app of such a package, which uses
// http.client. granted may be nil.
func isEarlierApp(h http.Header, granted *grant.Grant) bool {
	isHTTPClient := h.Get("User-Agent") == "" && h.Get("Accept-Encoding") == "identity"
	mayBeApp := granted != nil && granted.MayBeApp
	return mayBeApp && isHTTPClient && h.Get(api.HeaderReads) == ""
}
