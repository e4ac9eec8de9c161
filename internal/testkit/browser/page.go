package browser

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A Page is a tab. Its methods fail the test if they cannot do what they should.
type Page struct {
	testing.TB
	Tab    context.Context // As [Open] returns it.
	Clicks int             // How often [Page.Click] was called.
}

// NewTab opens url in another tab of the same user, with the same cookies and connections.
func (p *Page) NewTab(url string) *Page {
	p.Helper()
	return &Page{TB: p.TB, Tab: openTab(p.Tab, p.TB, url)}
}

// Do carries out steps.
func (p *Page) Do(steps ...chromedp.Action[chromedp.Void]) {
	p.Helper()
	if err := chromedp.Do(p.Tab, steps...); err != nil {
		p.Fatal(err)
	}
}

// Go opens url.
func (p *Page) Go(url string) {
	p.Helper()
	p.Do(chromedp.Navigate(url))
}

// Eval returns the value of an expression on the page. If that is a promise, Eval waits for it.
func Eval[T any](p *Page, expression string) T {
	p.Helper()
	v, err := chromedp.Run(p.Tab, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		p.Fatalf("%.200s: %v", expression, err)
	}
	return v
}

// Run runs statements on the page.
func (p *Page) Run(format string, args ...any) {
	p.Helper()
	Eval[bool](p, "{"+fmt.Sprintf(format, args...)+"}; true")
}

// Until waits until an expression is true. The page may be loading meanwhile.
func (p *Page) Until(expression string) {
	p.Helper()
	testkit.Retry(p.TB, func() error {
		text, err := chromedp.Run(p.Tab, chromedp.Evaluate[string]("("+expression+") ? '' : location + '\\n' + document.body.innerText.slice(0, 4000)"))
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", expression, err)
		case text != "":
			return fmt.Errorf("never true: %s\n%s", expression, text)
		}
		return nil
	})
}

// element returns an expression for the first visible element that selector selects and that has all of texts.
func element(selector string, texts ...string) string {
	quoted, _ := json.Marshal(append([]string{}, texts...)) // Strings cannot fail.
	return fmt.Sprintf("[...document.querySelectorAll(%q)].find((e) => e.checkVisibility() && %s.every((text) => e.textContent.includes(text)))", selector, quoted)
}

// Shows waits until a visible element that selector selects has all of texts.
func (p *Page) Shows(selector string, texts ...string) {
	p.Helper()
	p.Until(element(selector, texts...))
}

// Lacks waits until no visible element that selector selects has all of texts.
func (p *Page) Lacks(selector string, texts ...string) {
	p.Helper()
	p.Until("!" + element(selector, texts...))
}

// Counts waits until selector selects n elements.
func (p *Page) Counts(selector string, n int) {
	p.Helper()
	p.Until(fmt.Sprintf("document.querySelectorAll(%q).length === %d", selector, n))
}

// Click clicks the element for which [Page.Shows] waits. It uses no mouse, because live pages move.
func (p *Page) Click(selector string, texts ...string) {
	p.Helper()
	p.Clicks++
	p.Until(fmt.Sprintf("((e) => e && (e.dispatchEvent(new MouseEvent('click', { bubbles: true, cancelable: true })), true))(%s)", element(selector, texts...)))
}

// Type focuses the element for which [Page.Shows] waits, and presses keys.
func (p *Page) Type(keys, selector string, texts ...string) {
	p.Helper()
	p.Until(fmt.Sprintf("((e) => e && (e.focus(), document.activeElement === e))(%s)", element(selector, texts...)))
	p.Do(chromedp.KeyEvent(keys))
}

// Look sets the size of the window, and the color scheme that its user prefers: light or dark.
func (p *Page) Look(width, height int64, scheme string) {
	p.Helper()
	p.Do(chromedp.EmulateViewport(width, height), chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features})
		return err
	}))
}

// CheckAccessibility fails the test if axe-core finds a serious or critical fault on the page. It skips the test if
// npm has not installed that below root.
func (p *Page) CheckAccessibility(root string) {
	p.Helper()
	if Eval[bool](p, "!window.axe") {
		source, err := os.ReadFile(filepath.Join(root, "clients/typescript/lint/node_modules/axe-core/axe.min.js"))
		if err != nil {
			p.Skip("no axe-core: npm ci --prefix clients/typescript/lint")
		}
		Eval[bool](p, string(source)+"; true")
	}
	for _, fault := range Eval[[]string](p, `axe.run({ resultTypes: ['violations'], preload: false }).then(({ violations }) => violations
		.filter((v) => ['serious', 'critical'].includes(v.impact))
		.map((v) => [location.pathname, innerWidth, v.id, v.nodes[0].html.slice(0, 200), v.nodes[0].failureSummary].join(' ')))`) {
		p.Error(fault)
	}
}

var pictures = flag.String("pictures", "", "directory for pictures of the pages that tests open")

// Keep keeps a picture of the page under the name of the test and suffix, if the flag -pictures asks for that.
func (p *Page) Keep(suffix ...string) {
	p.Helper()
	if *pictures != "" {
		p.Shoot(filepath.Join(*pictures, strings.ReplaceAll(p.Name(), "/", "_")+strings.Join(suffix, "")+".png"))
	}
}

// Shoot writes a picture of the window to file.
func (p *Page) Shoot(file string) {
	p.Helper()
	picture, err := chromedp.Run(p.Tab, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(file, picture, 0o644)
	}
	if err != nil {
		p.Fatal(err)
	}
}
