package gateway

import (
	"net/http"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file refuses Tandem's own clients of earlier releases. They drop options, and write values in undocumented forms.

// oldestClient is the first release whose clients send [api.HeaderClient].
const oldestClient = "0.8.0"

// isOutdated reports whether r is from such a client. No other caller sends these headers or parameters. In a browser,
// our client sends only the parameters.
func isOutdated(r *http.Request) bool {
	if release.Meets(r.Header.Get(api.HeaderClient), oldestClient) {
		return false
	}
	isOurs := r.Header.Get(web.HeaderPart) != "" || r.UserAgent() == "tandem-python"
	return isOurs || slices.ContainsFunc([]string{"ordered", "background", "extras"}, r.URL.Query().Has)
}

// refuseOutdated returns h, but tells such a client to update. The advice is in the detail, because not all show a hint.
func refuseOutdated(h http.Handler) http.Handler {
	const detail = "this client is of a release before %s, and the gateway is of %s: " +
		"update the package tandem-actors or the command tandem, or rebuild the Go program; " +
		"a client of your own must not send the parameters ordered, background and extras"
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/") && isOutdated(r) {
			api.NotBegun(web.Problemf(http.StatusBadRequest, "old-client", detail, oldestClient, release.Version)).Write(w)
			return
		}
		h.ServeHTTP(w, r)
	})
}
