package handover

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

var quiet = slog.New(slog.DiscardHandler)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newKeys(t *testing.T) *keys.Keyring {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	check(t, keys.Create(dir))
	ring, err := keys.OpenKeyring(dir, keys.Registrar)
	check(t, err)
	return ring
}

// serve starts a server, and returns its address.
func serve(t *testing.T, ring *keys.Keyring) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	s := &Server{Dir: t.TempDir(), Keys: ring, Logger: quiet}
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Serve(t.Context(), l, t.Context().Done()) })
	t.Cleanup(wg.Wait)
	return l.Addr().String()
}

// newClient returns a client whose directory has history, unless that is empty.
func newClient(t *testing.T, ring *keys.Keyring, history string, servers ...string) *Client {
	t.Helper()
	c := &Client{Logger: quiet, Keys: ring, Dir: t.TempDir(), Files: []string{"optional", "history"}}
	c.Servers = func(context.Context) ([]string, error) { return servers, nil }
	if history != "" {
		check(t, os.WriteFile(filepath.Join(c.Dir, "history"), []byte(history), 0o600))
	}
	return c
}

func wantFetched(t *testing.T, c *Client, want string, wantErr error) {
	t.Helper()
	err := c.Fetch(t.Context())
	if got, _ := os.ReadFile(filepath.Join(c.Dir, "history")); string(got) != want || !errors.Is(err, wantErr) {
		t.Errorf("Fetch gives %q and %v, want %q and %v", got, err, want, wantErr)
	}
}

func TestFetch_findsTheFilesUntilTheyAreDiscarded(t *testing.T) {
	t.Parallel()
	empty, holding := serve(t, nil), serve(t, nil)
	refusing := serve(t, newKeys(t))
	check(t, newClient(t, nil, "runs", refusing, holding).Send(t.Context()))
	check(t, newClient(t, nil, "", holding).Send(t.Context()))
	wantFetched(t, newClient(t, nil, "", refusing, empty, holding), "runs", nil)
	wantFetched(t, newClient(t, nil, "own", holding), "own", nil)
	c := newClient(t, nil, "", empty, holding)
	wantFetched(t, c, "runs", nil)
	wantDisarmed(t, c, false)
	wantFetched(t, newClient(t, nil, "", holding), "", nil)
}

func TestFetch_reportsAHolderThatVanishes(t *testing.T) {
	t.Parallel()
	broken := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "the start of an archive")
	}))
	broken.Listener = tls.NewListener(broken.Listener, tlsConfig(nil))
	broken.Start()
	defer broken.Close()
	next, empty := broken.Listener.Addr().String(), serve(t, nil)
	c := newClient(t, nil, "")
	c.Timeout = time.Minute
	c.Servers = func(context.Context) ([]string, error) {
		addrs := []string{next}
		next = empty
		return addrs, nil
	}
	wantFetched(t, c, "", ErrNoAnswer)
}

func TestFetch_needsTheRegistrarKey(t *testing.T) {
	t.Parallel()
	ring := newKeys(t)
	addr := serve(t, ring)
	check(t, newClient(t, ring, "runs", addr).Send(t.Context()))
	wantFetched(t, newClient(t, nil, "", addr), "", ErrNoAnswer)
	wantFetched(t, newClient(t, newKeys(t), "", addr), "", ErrNoAnswer)
	wantFetched(t, newClient(t, ring, "", addr), "runs", nil)
}

func TestServer_closesOnlyWithoutAnArchive(t *testing.T) {
	t.Parallel()
	s := &Server{Dir: t.TempDir(), Logger: quiet}
	put := func(body io.Reader) bool {
		w := httptest.NewRecorder()
		s.put(w, httptest.NewRequest(http.MethodPut, route, body))
		return w.Code == http.StatusNoContent
	}
	if !put(strings.NewReader("runs")) || s.tryClose() {
		t.Error("the server does not hold the archive")
	}
	if put(iotest.ErrReader(io.ErrUnexpectedEOF)) || !s.isEmpty() {
		t.Error("the server holds an archive after a broken transfer")
	}
	if files, _ := os.ReadDir(s.Dir); len(files) != 1 || s.tryClose() {
		t.Errorf("the server has %v, want it to keep the first archive", files)
	}
	if put(strings.NewReader("runs")) {
		t.Error("a server that stays only for an earlier archive accepts a new one")
	}
	s.asideAt = time.Time{}
	if !s.tryClose() || put(strings.NewReader("runs")) {
		t.Error("a closed server accepts an archive")
	}
}

func wantDisarmed(t *testing.T, c *Client, want bool) {
	t.Helper()
	got := false
	check(t, c.Discard(t.Context(), func(error) error {
		got = true
		return nil
	}))
	if got != want {
		t.Errorf("the directory is disarmed: %v, want %v", got, want)
	}
}

func TestDiscard_needsTheHolder(t *testing.T) {
	t.Parallel()
	holding, refusing := serve(t, nil), serve(t, newKeys(t))
	for _, addrs := range [][]string{nil, {refusing}, {serve(t, nil)}, {refusing, holding}} {
		c := newClient(t, nil, "runs", holding)
		check(t, c.Send(t.Context()))
		c.Servers = func(context.Context) ([]string, error) { return addrs, nil }
		wantDisarmed(t, c, len(addrs) < 2)
		wantDisarmed(t, c, false)
	}
	unsent := newClient(t, nil, "runs", refusing)
	_ = unsent.Send(t.Context())
	wantDisarmed(t, unsent, false)
}

func TestClear_setsAnUnfetchedArchiveAside(t *testing.T) {
	t.Parallel()
	addr := serve(t, nil)
	check(t, newClient(t, nil, "runs", addr).Send(t.Context()))
	c := newClient(t, nil, "", addr)
	path, err := c.clear(t.Context(), addr, "")
	check(t, err)
	wantFetched(t, c, "", nil)
	if text, err := os.ReadFile(path); !strings.Contains(string(text), "runs") {
		t.Errorf("%q lacks the history (%v)", path, err)
	}
}

func TestClient_reportsAMissingName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := newClient(t, nil, "")
		c.Timeout = time.Minute
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		began := time.Now()
		wantFetched(t, c, "", ErrNoAnswer)
		if got := time.Since(began); got != nameTimeout {
			t.Errorf("Fetch takes %v, want %v", got, nameTimeout)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Hour)
		defer stop()
		c.Sweep(ctx)
		if strings.Count(log.String(), "WARN") != 1 {
			t.Errorf("Sweep logs %q, want one warning", &log)
		}
	})
}

func TestServer_givesUpEarlyWithoutAName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for want, addrs := range map[time.Duration][]string{DNSTimeout: nil, holdTimeout: {"own"}} {
			s := &Server{Servers: newClient(t, nil, "", addrs...).Servers, Logger: quiet}
			var w stopWait
			for !s.givesUp(t.Context(), &w) {
				time.Sleep(time.Second)
			}
			if got := time.Since(w.began); got != want {
				t.Errorf("with %v it waits %v, want %v", addrs, got, want)
			}
		}
	})
}
