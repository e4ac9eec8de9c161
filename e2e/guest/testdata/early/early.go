// Package early registers routes before any package of Tandem is initialized, because its path sorts first.
package early

import "net/http"

// Mux is the default mux as this package has found it.
var Mux = http.DefaultServeMux

func init() {
	http.Handle("/", http.RedirectHandler("/home", http.StatusFound))
	http.Handle("/early", http.RedirectHandler("/home", http.StatusFound))
}
