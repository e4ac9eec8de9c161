package gateway

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestRevocation_endsCallsAndStreamsButNoRuns(t *testing.T) {
	slow(t)
	dir := t.TempDir()
	write := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, tokens.Tokens), []byte(strings.ReplaceAll(text, "S", secret)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("call alice~S\nadmin admin~S\n")
	set, err := tokens.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	w := newRegistered(t, Config{Tokens: set, Tools: offer(testTools), Heartbeat: 10 * time.Millisecond})
	w.spawnTalk()
	lent := w.serveLender(pool.Config{Calls: []string{"math"}}).borrow("", as("alice"))
	lent.expect(200, "4", "POST /v1/actors/math/double", "2", lent.auth)
	call := w.open("/v1/actors/math/repeat", "0", as("alice"))
	call.next()
	const use = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"talk","arguments":{"lines":1,"then":"wait"},"_meta":{"progressToken":"p"}}}`
	tool := w.open(pathMCP, use, "Content-Type: application/json", "Accept: application/json, text/event-stream", as("alice"))
	for tool.lines.Scan() && !strings.Contains(tool.lines.Text(), "line 1") {
	}
	run := w.detach("repeat", "0", as("alice"))
	events, err := w.client.Do(w.request("GET", run+"/events", "", as("alice")))
	if err != nil {
		t.Fatal(err)
	}
	defer events.Body.Close()

	write("admin admin~S\n")
	for _, body := range []io.Reader{call.resp.Body, tool.resp.Body, events.Body} {
		if _, err := io.ReadAll(body); err != io.ErrUnexpectedEOF {
			t.Errorf("a stream ends with %v, want it broken off", err)
		}
	}
	for range 2 { // The call and the tool.
		if err := w.end(); !strings.Contains(err.Error(), "the token was revoked") {
			t.Errorf("the work ends with %v", err)
		}
	}
	testkit.Eventually(t, "the end of the job's token", func() bool {
		resp, _ := lent.do("POST", "/v1/actors/math/double", "2", lent.auth)
		return resp.StatusCode == 401
	})
	w.expect(200, `"state":"running"`, "GET "+run, "", as("admin"))
	w.expect(200, "", "DELETE "+run, "", as("admin"))
}
