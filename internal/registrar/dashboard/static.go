package dashboard

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// policy lets the pages load files from this server only, and run no inline scripts, so that markup in an actor's
// name is harmless.
const policy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

//go:embed static
var static embed.FS

// page answers a browser with the frame of all pages. Its URLs are relative, because a proxy may serve it below a path.
func (*Dashboard) page(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	text, err := static.ReadFile("static/page.html")
	if err != nil || !strings.Contains(r.Header.Get("Accept"), "text/html") {
		web.NotFound(http.NewServeMux())(w, r)
		return
	}
	root := cmp.Or(strings.Repeat("../", strings.Count(r.URL.EscapedPath(), "/")-1), "./")
	serveFile(w, r, "page.html", bytes.ReplaceAll(text, []byte("ROOT/"), []byte(root)))
}

// file answers with a script, a style sheet or an image.
func (*Dashboard) file(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/dashboard/")
	text, err := static.ReadFile("static/" + name)
	if err != nil {
		web.NotFound(http.NewServeMux())(w, r)
		return
	}
	serveFile(w, r, name, text)
}

// serveFile answers with text, or with 304 if the browser has it.
func serveFile(w http.ResponseWriter, r *http.Request, name string, text []byte) {
	w.Header().Set("Content-Security-Policy", policy)
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Cache-Control", "no-cache") // The registrar may be upgraded at the same address.
	w.Header().Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(text)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
}
