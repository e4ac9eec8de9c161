package web

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// ParseOrigin returns the origin that text names, in the form in which browsers send it: in lower case, and without a
// default port or a slash at its end.
func ParseOrigin(text string) (string, error) {
	u, err := url.Parse(strings.ToLower(strings.TrimSpace(text)))
	switch {
	case strings.Contains(text, "*"):
		return "", errors.New("wildcards are not allowed")
	case err != nil || u.Scheme == "" || u.Hostname() == "":
		return "", errors.New("an origin has a scheme and a host")
	case u.User != nil || strings.TrimPrefix(u.Path, "/") != "" || strings.ContainsAny(text, "?#"):
		return "", errors.New("an origin has only a scheme, a host and a port")
	case strings.ContainsFunc(u.Host, func(r rune) bool { return r > unicode.MaxASCII }):
		return "", errors.New("browsers send this host in Punycode, which begins with xn--")
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.TrimSuffix(u.Host, ":"), defaultPort), nil
}

// allowsOrigin reports whether r comes directly from a page of one of g.Origins. If the browser says that the page has
// the origin of this server, and the header Host says otherwise, a proxy stands between them.
func (g *Guard) allowsOrigin(r *http.Request) bool {
	return slices.Contains(g.Origins, r.Header.Get("Origin")) && r.Header.Get("Sec-Fetch-Site") != "same-origin"
}

// preflightSeconds is how long a browser may keep the answer to a preflight request.
const preflightSeconds = "600"

// cors lets pages of g.Origins read the response to r, even if that is a refusal. It answers their preflight requests,
// which never have a token, and then reports true. It does not allow credentials, so no cookie ever acts for a page.
func (g *Guard) cors(w http.ResponseWriter, r *http.Request) (answered bool) {
	if len(g.Origins) == 0 {
		return false
	}
	h := w.Header()
	h.Add("Vary", "Origin")
	if !g.allowsOrigin(r) {
		return false
	}
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		h.Set("Access-Control-Expose-Headers", "*")
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, DELETE")
	h.Set("Access-Control-Allow-Headers", "Authorization, *") // The wildcard does not cover Authorization.
	h.Set("Access-Control-Max-Age", preflightSeconds)
	if r.Header.Get("Access-Control-Request-Private-Network") == "true" { // Chromium asks this for a public page.
		h.Set("Access-Control-Allow-Private-Network", "true")
	}
	w.WriteHeader(http.StatusNoContent)
	return true
}
