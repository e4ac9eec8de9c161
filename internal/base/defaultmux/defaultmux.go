// Package defaultmux takes the routes of our libraries off [http.DefaultServeMux], which belongs to the program.
//
// The NATS server imports net/http/pprof and expvar, Prometheus imports expvar, and gRPC imports golang.org/x/net/trace.
// Their init functions add routes that show the command line, the heap and the stacks to anyone. A package of ours that
// links such a library removes these routes in its own init function, which Go runs after the library's. Importing this
// package does that for expvar.
//
// A running program cannot tell whether its own code has imported one of these packages, too: the linker keeps only a flat
// list of init functions, whose order does not depend on who has imported what. So the routes go in either case, unless
// the program shows that it uses expvar; see [RestoreVars].
package defaultmux

import (
	"expvar"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
)

const varsPath = "/debug/vars"

// vars is the route of expvar, until it is restored.
var vars struct {
	mu      sync.Mutex
	mux     *http.ServeMux // The route goes back to this one, even if the program has replaced the default mux.
	removed []route
}

func init() {
	vars.mux = http.DefaultServeMux
	vars.removed = removeOrEmpty(vars.mux, "expvar")
}

// Remove takes the routes that the package pkg has registered by itself off the default mux. All others stay, also those
// for which the program has chosen a handler of pkg. Call it from an init function.
func Remove(pkg string) { removeOrEmpty(http.DefaultServeMux, pkg) }

// removeOrEmpty is remove, but empties the mux of a later release of Go that it cannot read. A lost route shows at once,
// and an open profiler does not.
func removeOrEmpty(mux *http.ServeMux, pkg string) []route {
	removed, err := remove(mux, pkg)
	if err != nil {
		*mux = http.ServeMux{}
		fmt.Fprintf(os.Stderr, "tandem: emptied http.DefaultServeMux to remove the routes of %s, because it cannot read the mux of %s: %v; "+
			"update Tandem, or register your routes in main\n", pkg, runtime.Version(), err)
	}
	return removed
}

// RestoreVars gives /debug/vars back to a program that has published a variable. Our libraries publish none, so that
// program would have the route without Tandem, too.
func RestoreVars() {
	hasOwn := false
	expvar.Do(func(v expvar.KeyValue) { hasOwn = hasOwn || !slices.Contains([]string{"cmdline", "memstats"}, v.Key) })
	if !hasOwn {
		return
	}
	vars.mu.Lock()
	defer vars.mu.Unlock()
	for _, r := range vars.removed {
		restore(vars.mux, r)
	}
	vars.removed = nil
}

// restore registers the route of expvar, unless the program has taken its place.
func restore(mux *http.ServeMux, r route) {
	_, pattern := mux.Handler(&http.Request{Method: http.MethodGet, URL: &url.URL{Path: varsPath}})
	if strings.HasSuffix(pattern, varsPath) {
		return
	}
	defer func() { _ = recover() }() // Handle panics if a route of the program conflicts with r. That route comes first.
	mux.Handle(r.pattern, r.handler)
}
