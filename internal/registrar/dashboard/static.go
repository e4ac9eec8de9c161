package dashboard

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// policy lets the pages load files from this server only, and run no inline scripts, so that markup in an actor's
// name is harmless.
const policy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

//go:embed static
var static embed.FS

// version is a hash of all files. It is in their paths, so browsers may keep them although a registrar is upgraded.
var version = sync.OnceValue(func() string {
	sum := sha256.New()
	_ = fs.WalkDir(static, ".", func(name string, _ fs.DirEntry, _ error) error { // Embedded files cannot fail.
		text, _ := static.ReadFile(name)
		fmt.Fprintln(sum, name, sha256.Sum256(text))
		return nil
	})
	return fmt.Sprintf("%.8x", sum.Sum(nil))
})

// page serves the HTML shell that all pages share. Clients that do not accept HTML get a 404. The shell's URLs are
// relative, because a proxy may serve it below a path.
func (*Dashboard) page(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	text, err := static.ReadFile("static/page.html")
	if err != nil || !strings.Contains(r.Header.Get("Accept"), "text/html") {
		// With an empty mux, the status is always 404 and never 405.
		web.NotFound(http.NewServeMux())(w, r)
		return
	}
	// Climb from the request's path to the dashboard's root, and fill in the shell's placeholders.
	root := cmp.Or(strings.Repeat("../", strings.Count(r.URL.EscapedPath(), "/")-1), "./")
	paths := strings.NewReplacer("ROOT/", root, "STATIC/", root+"dashboard/static/"+version()+"/")
	serveFile(w, r, "page.html", []byte(paths.Replace(string(text))))
}

// file answers with a script, a style sheet or an image.
func (*Dashboard) file(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	text, err := static.ReadFile("static/" + name)
	if err != nil {
		// With an empty mux, the status is always 404 and never 405.
		web.NotFound(http.NewServeMux())(w, r)
		return
	}
	serveFile(w, r, name, text)
}

// serveFile sends text, or status 304 if the browser already has it. A file whose path has the current version never
// changes, so browsers may cache it for a year. They must revalidate all others.
func serveFile(w http.ResponseWriter, r *http.Request, name string, text []byte) {
	w.Header().Set("Content-Security-Policy", policy)
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Cache-Control", "no-cache")
	// A page from a registrar of another release asks for another version, under which this text must not be cached.
	if r.PathValue("version") == version() {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	w.Header().Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(text)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
}
