package handover

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/tandem-actors/tandem/internal/base/keys"
)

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
	dir := t.TempDir()
	var wg sync.WaitGroup
	wg.Go(func() { _ = Serve(t.Context(), l, dir, ring, t.Context().Done()) })
	t.Cleanup(wg.Wait)
	return l.Addr().String()
}

// newClient returns a client whose directory has history, unless that is empty.
func newClient(t *testing.T, ring *keys.Keyring, history string, servers ...string) *Client {
	t.Helper()
	c := &Client{Keys: ring, Dir: t.TempDir(), Files: []string{"optional", "history"}}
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
	c.Discard(t.Context())
	wantFetched(t, c, "", nil)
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
	s := &server{path: filepath.Join(t.TempDir(), "archive")}
	put := func(body io.Reader) bool {
		w := httptest.NewRecorder()
		s.put(w, httptest.NewRequest(http.MethodPut, route, body))
		return w.Code == http.StatusNoContent
	}
	if !put(strings.NewReader("runs")) || s.tryClose() {
		t.Error("the server does not hold the archive")
	}
	if put(iotest.ErrReader(io.ErrUnexpectedEOF)) || !s.tryClose() {
		t.Error("the server holds an archive after a broken transfer")
	}
	if put(strings.NewReader("runs")) {
		t.Error("a closed server accepts an archive")
	}
}
