package web

import (
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
)

// proxied returns a browser, and the URL below which a proxy has a guarded server.
func proxied(t *testing.T) (browser *http.Client, root string) {
	t.Helper()
	target, err := url.Parse(guarded(t).URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(http.StripPrefix("/tandem", httputil.NewSingleHostReverseProxy(target)))
	t.Cleanup(proxy.Close)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &http.Client{Jar: jar}, proxy.URL + "/tandem/"
}

// submit sends a form with token, or a GET if there is none.
func submit(t *testing.T, browser *http.Client, to, token string, cookies ...*http.Cookie) *http.Response {
	t.Helper()
	method, body := http.MethodGet, ""
	if token != "" {
		method, body = http.MethodPost, url.Values{"token": {token}}.Encode()
	}
	r, err := http.NewRequestWithContext(t.Context(), method, to, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, c := range cookies {
		r.AddCookie(c)
	}
	answer, _ := do(t, browser, r)
	return answer
}

func TestLogin_leadsOnlyToPagesBelowItsPath(t *testing.T) {
	t.Parallel()
	browser, root := proxied(t)
	browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for next, want := range map[string]string{
		"": "", "runs/6a4da5a2": "runs/6a4da5a2", "runs?text=a%20b&by=x/y#log": "runs?text=a%20b&by=x/y#log",
		"//other.test": "", "/runs": "", `\\other.test`: "", "https://other.test": "", "javascript:x": "",
		"../other": "", "runs/../../other": "", "%2e%2e/other": "", "runs\r\nA: b": "", "runs?a\nb": "",
	} {
		to, err := submit(t, browser, root+"login?next="+url.QueryEscape(next), looks).Location()
		if err != nil || to.String() != root+want {
			t.Errorf("next=%q leads to %v, %v, want %s", next, to, err, root+want)
		}
	}
	outside, _ := url.Parse(strings.TrimSuffix(root, "tandem/") + "other")
	if cookies := browser.Jar.Cookies(outside); len(cookies) > 0 {
		t.Errorf("other paths of the proxy get %v", cookies)
	}
}

func TestLogin_needsObserveOrCall(t *testing.T) {
	t.Parallel()
	browser, root := proxied(t)
	browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for token, want := range map[string]int{looks: 303, calls: 303, uses: 401} {
		if got := submit(t, browser, root+"login", token).StatusCode; got != want {
			t.Errorf("%s gets %d, want %d", token, got, want)
		}
	}
}

func TestLogout_endsTheSessionAndItsCopies(t *testing.T) {
	t.Parallel()
	browser, root := proxied(t)
	for range 2 { // The second login may fall into the same second.
		page := submit(t, browser, root+"login", looks)
		copies := browser.Jar.Cookies(page.Request.URL)
		if got := submit(t, http.DefaultClient, root+"v1/actors", "", copies...).StatusCode; got != 200 {
			t.Fatalf("after the login: %d", got)
		}
		if got := submit(t, browser, root+"logout", "-").StatusCode; got != 204 || len(browser.Jar.Cookies(page.Request.URL)) > 0 {
			t.Errorf("logout: %d, with the cookies %v", got, browser.Jar.Cookies(page.Request.URL))
		}
		if got := submit(t, http.DefaultClient, root+"v1/actors", "", copies...).StatusCode; got != 401 {
			t.Errorf("a copy of the cookie gets %d", got)
		}
	}
}
