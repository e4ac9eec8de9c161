package weblink

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/transport"
)

func TestParse_takesOnlyWhatCanBeginALink(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Base{
		"http://localhost:8400":          "http://localhost:8400",
		"https://example.com/":           "https://example.com",
		"HTTPS://example.com/a b/c/":     "https://example.com/a%20b/c",
		"http://[fd00::1]:8400":          "http://[fd00::1]:8400",
		"https://example.com/\u009b31m":  "https://example.com/%C2%9B31m",
		"https://example.com/\x1b[31m":   "",
		"example.com":                    "",
		"javascript://example.com":       "",
		"http://:8400":                   "",
		"http://0.0.0.0:8400":            "",
		"http://[::]:8400":               "",
		"http://example.com:0":           "",
		"http://example.com:65536":       "",
		"http://ann:secret@example.com":  "",
		"http://ann:secret@example.com%": "",
		"http://example.com/?":           "",
		"http://example.com/#runs":       "",

		"http://example.com/" + strings.Repeat("x", maxLength): "",
	} {
		got, err := Parse(text)
		if got != want || (err == nil) != (want != "") || err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("Parse(%.50q) = %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestBase_linksOnlyToWhatHasAPage(t *testing.T) {
	t.Parallel()
	const b, trace = Base("https://example.com/t"), "4bf92f3577b34da6a3ce929d0e0e4736"
	id := identity.New()
	for i, tt := range []struct{ got, want string }{
		{b.Of("run", id.String()), "https://example.com/t/runs/" + id.String()},
		{b.Of("batch", id.String()), "https://example.com/t/batches/" + id.String()},
		{b.Of("context", id.String()), b.Explain(id)},
		{b.Of("trace", trace), "https://example.com/t/explain/" + trace},
		{b.Of("", ""), ""},
		{b.Batch(identity.UUID{}), ""},
		{Base("").Run(id), ""},
		{Base("").Of("trace", trace), ""},
	} {
		if tt.got != tt.want {
			t.Errorf("link %d is %q, want %q", i, tt.got, tt.want)
		}
	}
}

// inBubble runs f with a broker, in virtual time.
func inBubble(t *testing.T, f func(t *testing.T, attach func() transport.Bus)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		broker := transport.NewMemory()
		f(t, func() transport.Bus {
			bus := broker.Attach()
			t.Cleanup(func() { _ = bus.Close() })
			return bus
		})
	})
}

func TestFinder_followsTheRegistrars(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, attach func() transport.Bus) {
		f := Watch(attach(), "")
		defer f.Close()
		expect := func(when string, want Address) {
			t.Helper()
			time.Sleep(refresh + askTimeout)
			if got := f.Address(); got != want {
				t.Errorf("%s: got %+v, want %+v", when, got, want)
			}
		}
		expect("with registrars of an earlier release", Address{})
		if err := Serve(attach(), "", Address{}); err != nil { // It must leave the answer to the others.
			t.Fatal(err)
		}
		for _, a := range []Address{{Base: "https://example.com/t"}, {Base: "http://127.0.0.1:8400", IsLocal: true}} {
			registrar := attach()
			if err := Serve(registrar, identity.DefaultRealm, a); err != nil {
				t.Fatal(err)
			}
			for range 5 {
				expect("with a registrar", a)
			}
			_ = registrar.Close()
			expect("after its end", Address{})
		}
	})
}

func TestFinder_prefersNoAddressToAWrongOne(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string][]byte{
		"loopback of another machine": []byte(`{"url": "http://127.0.0.1:8400", "place": "elsewhere"}`),
		"all interfaces":              []byte(`{"url": "http://0.0.0.0:8400"}`),
		"no JSON":                     []byte("?"),
		"frozen registrar":            nil,
	} {
		inBubble(t, func(t *testing.T, attach func() transport.Bus) {
			if _, err := hedge.Serve(attach(), Subject(""), 1, func([]byte) []byte { return answer }); err != nil {
				t.Fatal(err)
			}
			f := Watch(attach(), "")
			defer f.Close()
			if got := f.Address(); got != (Address{}) {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}
