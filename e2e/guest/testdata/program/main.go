// Program prints what belongs to its process, as lines of "name: value". Its argument names a function that is called
// first.
package main

import (
	"crypto/sha256"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/e2e/guest/testdata/early"
)

var (
	// starts has the ways to start Tandem. Each calls report once it runs.
	starts = map[string]func(){}
	// reports print further state.
	reports []func()
)

func init() { http.Handle("/late", http.RedirectHandler("/home", http.StatusFound)) }

func main() {
	if start := starts[os.Args[1]]; start != nil {
		start()
	}
	report()
}

func show(name string, values ...any) { fmt.Printf("state %s: %v\n", name, values) }

// report prints the state, and ends the program.
func report() {
	for _, path := range []string{
		"/early", "/late", "/metrics", "/debug/vars", "/debug/requests", "/debug/events",
		"/debug/pprof/", "/debug/pprof/cmdline", "/debug/pprof/profile", "/debug/pprof/symbol", "/debug/pprof/trace",
	} {
		_, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, path, nil))
		show(path, pattern)
	}
	w := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/pprof/cmdline", nil))
	show("command line", w.Code)
	show("same mux", early.Mux == http.DefaultServeMux)

	var flags []string
	flag.VisitAll(func(f *flag.Flag) { flags = append(flags, f.Name) })
	show("flags", flags, flag.Parsed())
	show("log", log.Flags(), log.Prefix(), log.Writer() == os.Stderr)
	show("slog", fmt.Sprintf("%T", slog.Default().Handler()), slog.SetLogLoggerLevel(slog.LevelInfo))
	t := http.DefaultTransport.(*http.Transport)
	show("transport", t.TLSClientConfig == nil, t.MaxIdleConns, t.MaxIdleConnsPerHost, t.IdleConnTimeout, t.ResponseHeaderTimeout, t.Proxy == nil)
	show("client", *http.DefaultClient)
	show("resolver", net.DefaultResolver.PreferGo, net.DefaultResolver.Dial == nil)
	show("drivers", sql.Drivers())
	for _, extension := range []string{".js", ".mjs", ".css", ".svg", ".json", ".yaml", ".cbor", ".map", ".woff2"} {
		show("type of "+extension, mime.TypeByExtension(extension))
	}
	dir, _ := os.Getwd()
	show("process", dir, time.Local, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, os.Environ()))))
	settings := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(settings)
	show("runtime", runtime.GOMAXPROCS(0), settings[0].Value.Uint64(), settings[1].Value.Uint64(), runtime.MemProfileRate > 512<<10,
		runtime.SetMutexProfileFraction(-1), debug.SetMaxThreads(10000))
	stacks := make([]byte, 16<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	show("signals", strings.Contains(string(stacks), "os/signal.loop"))
	show("goroutines", strings.Count(string(stacks), "\ncreated by "))
	for _, r := range reports {
		r()
	}
	os.Exit(0)
}
