package server

import (
	"net/http"
	"net/http/pprof"
)

// Profiler returns the routes of net/http/pprof, which are below /debug/pprof/. They ask for no token, so serve them only on
// a private port:
//
//	http.Handle("GET /debug/pprof/", server.Profiler())
//
// In a program that imports this package, that line replaces the import of net/http/pprof. The embedded NATS server has the
// same import, and Go cannot tell the two apart. So this package takes those routes off [http.DefaultServeMux].
//
// The NATS server turns block profiling off when it starts. So call [runtime.SetBlockProfileRate] after [Start], or in the
// setup of [Main].
func Profiler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}
