package web

import (
	"io"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	// cookieName is the cookie with a browser's session. Browsers send it to every port of
	// this host, so it holds no token. Scripts cannot read it, and requests from pages of
	// other sites come without it.
	cookieName = "tandem_session"

	loginPath  = "/login"
	logoutPath = "/logout"
	maxLogin   = 4 << 10 // maximum size of the login form in bytes
)

// loginPolicy lets the page use our style sheet and icon and send its form here, and nothing else.
const loginPolicy = "default-src 'none'; style-src 'self'; img-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"

// loginPage has only relative URLs, because a proxy may serve it below a path. The form goes to the URL of the page, with
// its query.
const loginPage = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Log in · Tandem</title>
<link rel="icon" href="dashboard/icon.svg">
<link rel="stylesheet" href="dashboard/style.css">
</head>
<body class="login">
<main>
<h1><img class="logo" src="dashboard/icon.svg" alt="" width="32" height="32"> Tandem</h1>
<form method="post">
<label for="token">Token</label>
<input id="token" name="token" type="password" required autofocus autocomplete="current-password">
<button>Log in</button>
<p role="alert">MESSAGE</p>
</form>
<p class="note">A token with the scope <code>call</code> shows your own work, and one with <code>observe</code> shows the whole cluster. An operator makes one with <code>tandem keys token</code>.</p>
</main>
</body>
</html>
`

// login serves the page on which users enter a token, and their logout. It reports whether it has answered r.
func (g *Guard) login(w http.ResponseWriter, r *http.Request) bool {
	switch path := r.URL.Path; {
	case g.Tokens == nil || g.Sessions == nil, path != loginPath && path != logoutPath:
		return false
	case path == loginPath && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		showLogin(w, http.StatusOK, "")
	case r.Method != http.MethodPost:
		return false
	default:
		if err := g.crossOrigin.Check(r); err != nil {
			Problemf(http.StatusForbidden, "cross-site", "web pages of other sites cannot log in or out: %v", err).WithHint(passHost).Write(w)
		} else if path == loginPath {
			g.takeToken(w, r)
		} else {
			g.logout(w, r)
		}
	}
	return true
}

// ownPage matches the pages to which a login may lead: plain segments without dots, and perhaps a query or a fragment.
var ownPage = lazy.Regexp(`^(\w[\w-]*/?)*([?#][!-~]*)?$`)

// takeToken handles the login form. For a valid token, it sets the session cookie and redirects to the page next.
func (g *Guard) takeToken(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLogin)
	token := formToken(r)
	if g.unreadable() != nil {
		showLogin(w, http.StatusServiceUnavailable, "This server cannot read its tokens. Try another server, or again later.")
		return
	}
	_, observes := g.Tokens.Check(token, keys.Observe)
	if _, calls := g.Tokens.Check(token, keys.Call); !observes && !calls {
		showLogin(w, http.StatusUnauthorized, "This token is unknown, or has neither the scope observe nor call.")
		return
	}
	setSession(w, r, g.Sessions.Open(token), int(keys.SessionTime.Seconds()))
	next := r.URL.Query().Get("next")
	if !ownPage().MatchString(next) {
		next = ""
	}
	w.Header().Set("Location", "./"+next) // http.Redirect would make it absolute.
	w.WriteHeader(http.StatusSeeOther)
}

// logout ends the session of r, and deletes its cookie.
func (g *Guard) logout(w http.ResponseWriter, r *http.Request) {
	if c, err := r.Cookie(cookieName); err == nil {
		g.Sessions.Close(c.Value)
	}
	setSession(w, r, "", -1)
	w.WriteHeader(http.StatusNoContent)
}

// setSession sets the cookie. Without a path, the browser takes the directory of the URL that it has asked for, which is
// right below a path of a proxy, too.
func setSession(w http.ResponseWriter, r *http.Request, session string, seconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: cookieName, Value: session, MaxAge: seconds, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil || isAtProxyPort(r),
	})
}

// formToken returns the token in the login form, or "" if the form cannot be read.
func formToken(r *http.Request) string { return usertext.Clean(r.PostFormValue("token")) }

func showLogin(w http.ResponseWriter, status int, message string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", loginPolicy)
	w.Header().Set("Referrer-Policy", "same-origin") // With no-referrer, the form would come with Origin: null.
	w.WriteHeader(status)
	_, _ = io.WriteString(w, strings.Replace(loginPage, "MESSAGE", message, 1)) // The browser is gone if it fails.
}
