package handover

import (
	"archive/tar"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	route = "/v1/handover"
	// discarded answers a DELETE with the archive's id. Another id gets the path where the archive was set aside.
	discarded = "discarded"
	// holdTimeout is how long a stopping server waits for a successor. The chart kills it after 15 minutes.
	holdTimeout = 14*time.Minute + 45*time.Second
)

// A Server offers at most one archive.
type Server struct {
	// Dir has the archives.
	Dir string
	// Keys are those of which a client must have one. If nil, clients must have none either.
	Keys *keys.Keyring
	// Servers is that of the clients. If it stays empty, no successor can come. It may be nil.
	Servers func(context.Context) ([]string, error)
	// Logger must not be nil.
	Logger *slog.Logger

	mu       sync.Mutex // Guards what follows, and is held while the archive changes.
	isClosed bool
	asideAt  time.Time // When an archive was last set aside.
}

// Serve answers clients on l, and closes l when it returns. After ctx is done, it keeps serving while it holds an
// archive: the history files of a stopped registrar, which its successor may still fetch. Closing abort stops it at
// once.
func (s *Server) Serve(ctx context.Context, l net.Listener, abort <-chan struct{}) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+route, s.get)
	mux.HandleFunc("PUT "+route, s.put)
	mux.HandleFunc("DELETE "+route, s.discard)
	// The error log is discarded, because each health probe of the port would appear as a failed handshake.
	web := &http.Server{Handler: mux, ReadTimeout: transferTimeout, ReadHeaderTimeout: 5 * dialTimeout, ErrorLog: log.New(io.Discard, "", 0)}
	failed := make(chan error, 1)
	var serving sync.WaitGroup
	serving.Go(func() { failed <- web.Serve(tls.NewListener(l, tlsConfig(s.Keys))) })
	defer serving.Wait()
	// Once ctx is done, the loop polls until no archive is left (tryClose) or the wait times out (givesUp).
	for wait := new(stopWait); ctx.Err() == nil || !s.tryClose() && !s.givesUp(ctx, wait); {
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

// A stopWait is the wait of a stopping server for a successor.
type stopWait struct {
	began time.Time
	named time.Time // When the servers last had an address.
}

// givesUp reports whether a stopping server should exit although it still has an archive: it waited for holdTimeout, or
// its DNS name has been gone for DNSTimeout, as after `helm uninstall`. The first call starts both timers in w.
func (s *Server) givesUp(ctx context.Context, w *stopWait) bool {
	now := time.Now()
	if w.began.IsZero() {
		*w = stopWait{began: now, named: now}
	}
	// ctx is already done when the server stops, but the DNS lookup must still work.
	if s.mayHaveName(context.WithoutCancel(ctx)) {
		w.named = now
	}
	if now.Sub(w.began) < holdTimeout && now.Sub(w.named) < DNSTimeout {
		return false
	}
	// Log: The handover pod ends, and the history and the queue in it are lost. This is expected in `helm uninstall`.
	s.Logger.Warn("no registrar has fetched the history")
	return true
}

// mayHaveName reports whether the next registrar may still find a handover server in DNS. Only a successful lookup
// without addresses rules that out; a failed lookup, or a nil lookup function, does not.
func (s *Server) mayHaveName(ctx context.Context) bool {
	if s.Servers == nil {
		return true
	}
	addrs, err := s.Servers(ctx)
	return err != nil || len(addrs) > 0
}

func (s *Server) path() string { return filepath.Join(s.Dir, "handover.tar") }

// tryClose reports whether a stopping server may exit. It must stay while it offers an archive, and for holdTimeout
// after setting one aside, so that an operator can copy that file. Once the server is empty, it refuses new archives.
func (s *Server) tryClose() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = s.isEmpty()
	return s.isClosed && time.Since(s.asideAt) > holdTimeout
}

func (s *Server) isEmpty() bool {
	_, err := os.Stat(s.path())
	return errors.Is(err, fs.ErrNotExist)
}

// get sends the archive, or 204 No Content if there is none.
func (s *Server) get(w http.ResponseWriter, r *http.Request) {
	if s.isEmpty() {
		reply(w, nil)
		return
	}
	http.ServeFile(w, r, s.path())
}

// put stores the request body as the archive to offer. A server that is about to exit refuses, so that the client tries
// another.
func (s *Server) put(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		reply(w, http.ErrServerClosed)
		return
	}
	// An earlier archive is outdated even if this upload fails, so it is renamed and no longer offered.
	_, err := s.setAside()
	if err == nil {
		err = save(s.path(), r.Body)
	}
	reply(w, err)
}

// discard gets rid of the archive, which holds the history files that a stopped registrar left for its successor. It
// deletes the archive only if the body of r is its id, which shows that the client has the same files. Otherwise the
// archive may be the only copy, and is just renamed. The answer is "discarded" or the new path, and is empty if there
// is no archive.
func (s *Server) discard(w http.ResponseWriter, r *http.Request) {
	id, err := readShort(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || s.isEmpty() {
		reply(w, err)
		return
	}
	outcome := discarded
	if s.holds(id) {
		err = os.Remove(s.path())
	} else {
		outcome, err = s.setAside()
	}
	if err != nil {
		reply(w, err)
		return
	}
	_, _ = io.WriteString(w, outcome) // A client without an answer assumes that the archive remains.
}

// holds reports whether the archive has the given id, which is the content of its first file. An unreadable archive
// matches no id.
func (s *Server) holds(id string) bool {
	f, err := os.Open(s.path())
	if err != nil {
		return false
	}
	defer f.Close()
	archive := tar.NewReader(f)
	if _, err := archive.Next(); err != nil {
		return false
	}
	own, err := readShort(archive)
	return err == nil && own == id
}

// setAside stops offering the archive of a registrar's history, but keeps it under a new name for an operator to
// restore. It returns the new path, or "" if there is no archive.
func (s *Server) setAside() (string, error) {
	if s.isEmpty() {
		return "", nil
	}
	// A stopping server stays for a while after this time, so that the file can be copied.
	s.asideAt = time.Now()
	path := filepath.Join(s.Dir, "set-aside-"+s.asideAt.UTC().Format("20060102T150405.000000000")+".tar")
	if err := os.Rename(s.path(), path); err != nil {
		return "", err
	}
	logSetAside(s.Logger, path)
	return path, nil
}

func logSetAside(logger *slog.Logger, path string) {
	const hint = "copy the file before the handover pod ends, unpack it with tar, and run: tandem restore history.db --state-dir DIR"
	// Log: A registrar has started without the history in `file`, which lasts as long as the handover pod. You can
	// [restore it](kubernetes.md#when-the-handover-pod-is-down).
	logger.Error("history set aside", slog.String("file", path), slog.String("hint", hint))
}

// reply answers with 503 and the text of err, or with 204 if err is nil.
func reply(w http.ResponseWriter, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
