package handover

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/keys"
)

const route = "/v1/handover"

// A server holds at most one archive.
type server struct {
	path string

	mu       sync.Mutex // Guards isClosed, and is held while the archive changes.
	isClosed bool
}

// Serve holds the files of a registrar in dir, for clients with one of the keys in ring. When ctx is done, it goes on
// until it holds no files, or abort is closed. It closes l.
func Serve(ctx context.Context, l net.Listener, dir string, ring *keys.Keyring, abort <-chan struct{}) error {
	s := &server{path: filepath.Join(dir, "handover.tar")}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+route, s.get)
	mux.HandleFunc("PUT "+route, s.put)
	mux.HandleFunc("DELETE "+route, s.discard)
	// Each probe of the port would be logged as a failed handshake.
	web := &http.Server{Handler: mux, ReadTimeout: transferTimeout, ReadHeaderTimeout: 5 * dialTimeout, ErrorLog: log.New(io.Discard, "", 0)}
	failed := make(chan error, 1)
	var serving sync.WaitGroup
	serving.Go(func() { failed <- web.Serve(tls.NewListener(l, tlsConfig(ring))) })
	defer serving.Wait()
	for ctx.Err() == nil || !s.tryClose() {
		select {
		case err := <-failed:
			return errors.Join(err, web.Close())
		case <-abort:
			return web.Close()
		case <-time.After(retryPause):
		}
	}
	closing, stop := context.WithTimeout(context.WithoutCancel(ctx), dialTimeout)
	defer stop()
	_ = web.Shutdown(closing) // The last answer may still be on its way.
	return web.Close()
}

// tryClose reports whether s holds no archive. If so, s accepts none from now on.
func (s *server) tryClose() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = s.isEmpty()
	return s.isClosed
}

func (s *server) isEmpty() bool {
	_, err := os.Stat(s.path)
	return errors.Is(err, fs.ErrNotExist)
}

func (s *server) get(w http.ResponseWriter, r *http.Request) {
	if s.isEmpty() {
		reply(w, nil)
		return
	}
	http.ServeFile(w, r, s.path)
}

func (s *server) put(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		reply(w, http.ErrServerClosed)
		return
	}
	err := os.RemoveAll(s.path) // An earlier archive is outdated, even if this one does not arrive.
	if err == nil {
		err = save(s.path, r.Body)
	}
	reply(w, err)
}

func (s *server) discard(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	reply(w, os.RemoveAll(s.path))
}

func reply(w http.ResponseWriter, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
