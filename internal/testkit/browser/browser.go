// Package browser opens pages in a real browser, for tests of the dashboard and other pages.
package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Open opens url in a browser that ends with the test, and returns the chromedp context of its tab. It skips the test
// if no browser is installed. The test fails if a script throws an exception or the browser reports a security
// violation.
func Open(t testing.TB, url string, flags ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	allocator, stop := newAllocator(find(t), flags...)
	t.Cleanup(stop)
	return openTab(allocator, t, url)
}

// A Shared is one browser for many tests, which costs less than a browser for each. It starts with its first tab. The
// zero Shared is ready to use, and Open is safe for concurrent use.
type Shared struct {
	once sync.Once
	ctx  context.Context // Of the first tab, with which the browser ends.
	stop func()
	err  error
}

// Open opens url in a tab of the shared browser, and returns its chromedp context; see [Open]. The tab ends with the
// test, and shares no cookies, storage or cache with other tabs.
func (s *Shared) Open(t testing.TB, url string) context.Context {
	t.Helper()
	path := find(t)
	s.once.Do(func() {
		allocator, stop := newAllocator(path)
		ctx, cancel := chromedp.NewContext(allocator)
		s.ctx = ctx
		s.stop = func() {
			cancel()
			stop()
		}
		s.err = chromedp.Do(ctx)
	})
	if s.err != nil {
		t.Fatal(s.err)
	}
	return openTab(s.ctx, t, url, chromedp.WithNewBrowserContext())
}

// Close ends the browser, if it has started. TestMain calls it after the tests.
func (s *Shared) Close() {
	if s.stop != nil {
		s.stop()
	}
}

// find returns the path of a browser, or skips the test.
func find(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("-short leaves out the tests in a browser")
	}
	for _, name := range []string{"chromium-headless-shell", "chromium", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("no Chromium: apt-get install --no-install-recommends chromium-headless-shell")
	return ""
}

func newAllocator(path string, flags ...chromedp.ExecAllocatorOption) (context.Context, context.CancelFunc) {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.Flag("disable-dev-shm-usage", true), chromedp.WSURLReadTimeout(testkit.Timeout))
	if os.Getuid() == 0 { // Chromium's sandbox does not run as root.
		options = append(options, chromedp.NoSandbox)
	}
	return chromedp.NewExecAllocator(context.Background(), append(options, flags...)...)
}

// openTab opens url in a tab that ends with the test. The parent is an allocator, or another tab.
func openTab(parent context.Context, t testing.TB, url string, options ...chromedp.ContextOption) context.Context {
	t.Helper()
	ctx, cancel := chromedp.NewContext(parent, options...)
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
