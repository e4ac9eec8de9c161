package main

import (
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
)

//go:embed index.html
var files embed.FS

// maxUpload is the largest document in bytes.
const maxUpload = 64 << 10

// A site keeps no state, so any copy can answer for any upload.
type site struct{ scans *cluster.Portal }

func routes(scans *cluster.Portal) http.Handler {
	s, mux := site{scans}, http.NewServeMux()
	mux.Handle("GET /{$}", http.FileServerFS(files))
	mux.Handle("POST /preview", asJSON(s.preview))
	mux.Handle("POST /scans", asJSON(s.upload))
	mux.Handle("GET /scans/{id}", asJSON(s.status))
	mux.Handle("POST /scans/{id}/stop", asJSON(s.stop))
	return http.MaxBytesHandler(mux, maxUpload)
}

// preview reads one page while the client waits.
func (s site) preview(r *http.Request) (any, error) {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	return Read.Call(r.Context(), s.scans, string(text))
}

// upload queues a document with one page in each line, and returns its id.
func (s site) upload(r *http.Request) (any, error) {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	pages := strings.Split(strings.TrimSpace(string(text)), "\n")
	run, err := Ingest.Queue(r.Context(), s.scans, pages, cluster.RunOptions{Label: "upload"})
	if err != nil {
		return nil, err
	}
	return run.ID(), nil
}

// status returns the run of an upload, and then those of its pages.
func (s site) status(r *http.Request) (any, error) {
	run, err := Ingest.FindRun(r.Context(), s.scans, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return run.Tree(r.Context())
}

// stop returns when no page of an upload works or waits any more.
func (s site) stop(r *http.Request) (any, error) {
	run, err := Ingest.FindRun(r.Context(), s.scans, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	user := cmp.Or(r.FormValue("user"), "guest") // A real service takes the name from its login.
	if err := run.Cancel(cluster.OnBehalfOf(r.Context(), user), errors.New("pressed Stop")); err != nil {
		return nil, err
	}
	return run.Tree(r.Context())
}

func asJSON(handle func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		result, err := handle(r)
		if err != nil {
			http.Error(w, err.Error(), statusOf(err))
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(result) // The client may have left.
	}
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, cluster.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, cluster.ErrBusy), errors.Is(err, cluster.ErrUnreachable):
		return http.StatusServiceUnavailable
	case errors.As(err, new(*http.MaxBytesError)), errors.As(err, new(*cluster.TooLarge)):
		return http.StatusRequestEntityTooLarge
	}
	return http.StatusInternalServerError
}
