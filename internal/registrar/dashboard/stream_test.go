package dashboard

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Who asks only for the head of the stream has its answer, and its connection is free
// for the next request.
func TestStream_headIsNoStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		open := 0
		d := New(Config{
			Look:    func() View { return View{Taken: time.Now()} },
			Journal: journal.NewRing[journal.Event](1, 0), Registry: journal.NewRing[discovery.Event](1, 0),
			Admit: func() (func(), bool) { open++; return func() { open-- }, true },
		})
		defer d.Close()
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		w, began := httptest.NewRecorder(), time.Now()
		d.stream(w, httptest.NewRequestWithContext(ctx, http.MethodHead, "/dashboard/stream", nil))
		if took := time.Since(began); took != 0 || open != 0 || w.Header().Get("Content-Type") != "text/event-stream" {
			t.Errorf("after %v, %d streams are open, %v", took, open, w.Header())
		}
	})
}

// A polled is a dashboard that has no stream slots, so that it can answer only polls.
type polled struct {
	*Dashboard
	view View
}

func newPolled() *polled {
	p := &polled{view: View{Taken: time.Now(), Nodes: nodes(1)}}
	p.Dashboard = New(Config{
		Look:    func() View { return p.view },
		Journal: journal.NewRing[journal.Event](4, 4), Registry: journal.NewRing[discovery.Event](4, 0),
		Admit: func() (func(), bool) { return nil, false },
	})
	return p
}

func (p *polled) add(n int, kind journal.Kind) {
	for range n {
		p.cfg.Journal.Add(&journal.Event{Kind: kind, Context: identity.New()}, kind == journal.ContextOpened)
	}
}

// expect polls, checks the types of the messages, and returns the cursor and the last message with events.
func (p *polled) expect(t *testing.T, after, want string) (next string, news happened) {
	t.Helper()
	w := httptest.NewRecorder()
	p.stream(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/dashboard/stream?after="+url.QueryEscape(after), nil))
	var answer struct {
		Cursor   string
		Messages []struct {
			Type string
			Data happened
		}
	}
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || answer.Messages == nil {
		t.Fatalf("after %q: %v in %s", after, err, w.Body)
	}
	var types []string
	for _, m := range answer.Messages {
		types = append(types, m.Type)
		if m.Type == eventHappened {
			news = m.Data
		}
	}
	if got := strings.Join(types, " "); got != want {
		t.Fatalf("after %q: got messages %q, want %q", after, got, want)
	}
	return answer.Cursor, news
}

const fromTheStart = "hello happened health actors"

func TestPoll_sendsOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	p := newPolled()
	p.add(1, journal.LinkLost)
	first, past := p.expect(t, "start", fromTheStart)
	p.expect(t, first, "")
	p.add(2, journal.LinkLost)
	at, news := p.expect(t, first, "happened")
	if _, again := p.expect(t, first, "happened"); len(past.Events) != 1 || len(news.Events) != 2 || len(again.Events) != 2 {
		t.Errorf("got %d, %d and %d events, want 1, then 2, and 2 again for the same cursor", len(past.Events), len(news.Events), len(again.Events))
	}
	p.view.Taken = p.view.Taken.Add(time.Second)
	at, _ = p.expect(t, at, "health")
	p.view.Taken, p.view.Actors = p.view.Taken.Add(time.Second), actors(p.view.Nodes[0].Node, "a")
	at, _ = p.expect(t, at, "health actors")
	p.add(10, journal.ContextOpened)
	p.expect(t, at, "")
}

func TestPoll_startsOverIfItCannotContinue(t *testing.T) {
	t.Parallel()
	p := newPolled()
	at, _ := p.expect(t, "", fromTheStart)
	newPolled().expect(t, at, fromTheStart) // Another registrar, or this one after a restart.
	beyond := parseCursor(at)
	beyond.journal = 99
	for _, bad := range []string{"0-0-0-0-0", at[:17], "-1", strings.Repeat("f", 99), beyond.String()} {
		p.expect(t, bad, fromTheStart)
	}
	p.add(5, journal.LinkLost)
	p.expect(t, at, fromTheStart)
}

func TestProfile_hasWarningsOnlyForUsersWhoSeeTheCluster(t *testing.T) {
	t.Parallel()
	d := &Dashboard{cfg: Config{Warnings: func() []string { return []string{"set --voters"} }}}
	for only, want := range map[string]int{"": 1, "alice": 0} {
		if got := d.warningsFor(user{Only: only}); len(got) != want {
			t.Errorf("for %q: got %q, want %d warnings", only, got, want)
		}
	}
}
