package integration_test

import (
	"context"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// Without TLS, browsers send Sec-Fetch-Site only to localhost. For users on other machines, the
// server has to rely on Origin.
func TestLogin_fromAnotherMachineWithoutTLS(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	token, err := keys.TokenOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	u, err := url.Parse(newWorld(t, daemon.Config{Keys: dir}).HTTPURL)
	if err != nil {
		t.Fatal(err)
	}
	p := &browser.Page{TB: t, Tab: browser.Open(t, "http://registrar.test:"+u.Port()+"/login", chromedp.Flag("host-resolver-rules", "MAP registrar.test 127.0.0.1"))}
	ctx, stop := context.WithTimeout(p.Tab, testTimeout)
	defer stop()
	answer, err := chromedp.RunResponse(ctx, chromedp.SendKeys("input", token), chromedp.Click("button"))
	if err != nil {
		t.Fatal(err)
	}
	if answer.Status != http.StatusOK || !strings.HasSuffix(answer.URL, u.Port()+"/") {
		t.Errorf("login: %d at %s", answer.Status, answer.URL)
	}
	if got := browser.Eval[string](p, "fetch('/dashboard/cancel/x', { method: 'POST' }).then((r) => r.text())"); !strings.Contains(got, "read-only") {
		t.Errorf("cancel: %s", got)
	}
}
