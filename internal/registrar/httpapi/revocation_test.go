package httpapi

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestStreams_endWithTheirToken(t *testing.T) {
	t.Parallel()
	const token = "alice~0123456789abcdef"
	dir := t.TempDir()
	write := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, keys.Tokens), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("observe " + token)
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, Config{Tokens: tokens})
	streams := make(map[string]io.Reader)
	for path, format := range map[string]string{"/v1/watch": web.Lines, "/dashboard/stream": web.SSE} {
		r, _ := http.NewRequestWithContext(testkit.Soon(t), http.MethodGet, w.url+path, nil)
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set("Accept", format)
		resp, err := http.DefaultClient.Do(r)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v, %v", path, resp, err)
		}
		defer resp.Body.Close()
		streams[path] = resp.Body
	}
	write("observe another-another-another")
	for path, stream := range streams {
		if _, err := io.ReadAll(stream); err != io.ErrUnexpectedEOF {
			t.Errorf("%s ends with %v, want it broken off", path, err)
		}
	}
}
