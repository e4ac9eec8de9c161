// Package browser opens pages in a real browser, for tests of the dashboard and other pages.
package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// startTimeout is how long a browser may take to start.
const startTimeout = 90 * time.Second

// Open opens url in a browser that ends with the test, and returns the chromedp context of its tab. It skips the test
// if no browser is installed. The test fails if a script throws an exception or the browser reports a security
// violation.
func Open(t testing.TB, url string, flags ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	if testing.Short() {
		t.Skip("-short leaves out the tests in a browser")
	}
	path := ""
	for _, name := range []string{"chromium-headless-shell", "chromium", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			path = found
			break
		}
	}
	if path == "" {
		t.Skip("no Chromium: apt-get install --no-install-recommends chromium-headless-shell")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.Flag("disable-dev-shm-usage", true), chromedp.WSURLReadTimeout(startTimeout))
	if os.Getuid() == 0 { // Chromium's sandbox does not run as root.
		options = append(options, chromedp.NoSandbox)
	}
	allocator, stop := chromedp.NewExecAllocator(context.Background(), append(options, flags...)...)
	t.Cleanup(stop)
	ctx, cancel := chromedp.NewContext(allocator)
	t.Cleanup(cancel)
	t.Cleanup(noErrors(ctx, t))
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1440, 1100), chromedp.Navigate(url)); err != nil {
		t.Fatal(err)
	}
	return ctx
}

// noErrors returns a function that fails the test if something went wrong on the page.
func noErrors(ctx context.Context, t testing.TB) func() {
	t.Helper()
	var mu sync.Mutex
	var errs []string
	err := chromedp.Listen(ctx, func(event any) {
		mu.Lock()
		defer mu.Unlock()
		switch e := event.(type) {
		case *runtime.EventExceptionThrown:
			errs = append(errs, fmt.Sprint(e.ExceptionDetails.Text, " ", e.ExceptionDetails.Exception.Description))
		case *log.EventEntryAdded:
			if e.Entry.Source == log.EntrySourceSecurity || e.Entry.Source == log.EntrySourceViolation {
				errs = append(errs, e.Entry.Text)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		mu.Lock()
		defer mu.Unlock()
		for _, e := range errs {
			t.Errorf("on the page: %s", e)
		}
	}
}
