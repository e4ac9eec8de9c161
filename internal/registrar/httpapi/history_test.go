package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A past is a history with fixed answers.
type past struct {
	events    []journal.Event
	batches   []identity.UUID
	doubt     string
	isRunning bool
	silence   error
	problem   error
	list      journal.RunList
	asked     journal.RunQuery
}

func (p *past) Events(string) ([]journal.Event, error) { return p.events, nil }
func (p *past) Status() store.Status                   { return store.Status{Oldest: time.Now(), Problem: p.problem} }

func (p *past) Batches(_, _ string) ([]identity.UUID, error) {
	return p.batches, uncertain.Because(p.doubt)
}
func (*past) Tallies(queue.TallyQuery, func(*queue.Tally)) error { return nil }
func (*past) Counted([]identity.UUID) ([]journal.Run, error)     { return nil, nil }

func (*past) Size(identity.UUID, string) (queue.Size, time.Duration, error) {
	return queue.Size{}, 0, nil
}

func (p *past) IsRunning(context.Context, identity.NodeID, identity.UUID) (bool, error) {
	return p.isRunning, p.silence
}

func (p *past) Find(q journal.RunQuery) journal.RunList {
	p.asked = q
	return p.list
}

func (*past) Output(context.Context, journal.Run) ([]byte, error) { return nil, nil }

func (p *past) get(t *testing.T, path string) (status int, body string) {
	w := newWorld(t, Config{History: p, Runs: p})
	r := httptest.NewRequest(http.MethodGet, "http://localhost"+path, http.NoBody)
	r.RemoteAddr = "127.0.0.1:1"
	answer := answerTo(w.server, r)
	return answer.Code, answer.Body.String()
}

// The event of a start can outlast that of the end, because rings keep routine events apart.
func TestExplain_callsOnlyThatRunningWhichItsNodeHas(t *testing.T) {
	d := newDiary()
	opened := journal.Event{Kind: journal.ContextOpened, Seq: 1, Time: time.Now(), Node: d.node, Actor: d.actor, Context: identity.New()}
	d.ring.Add(&opened, true)
	ended := opened
	ended.Kind = journal.ContextEnded
	ended.Seq = 2
	ended.Outcome = "canceled"
	ended.Wave = identity.New()
	for name, c := range map[string]struct {
		history past
		want    string
	}{
		"it runs":                 {past{isRunning: true}, "running"},
		"the history has its end": {past{events: []journal.Event{opened, ended}}, "canceled"},
		"its end has expired":     {past{}, "unknown"},
		"its node is silent":      {past{silence: context.DeadlineExceeded}, "unknown"},
	} {
		w := newWorld(t, Config{Journal: d, History: &c.history})
		if x, err := w.client.Explain(t.Context(), opened.Context.String()); err != nil || x.Outcome != c.want {
			t.Errorf("if %s: %+v, %v; want %s", name, x, err, c.want)
		}
	}
}

func TestHistory_saysWhatItDoesNotKnow(t *testing.T) {
	id := identity.New().String()
	expired := journal.RunList{Oldest: time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC)}
	behind := journal.RunList{Doubt: "still catching up"}
	for _, c := range []struct {
		history past
		path    string
		status  int
		want    string
	}{
		{past{list: expired}, "/v1/explain/" + id, http.StatusNotFound, "reaches back to 2030-01-31"},
		{past{list: expired}, "/v1/runs/" + id + "/output", http.StatusNotFound, "reaches back to 2030-01-31"},
		{past{list: behind}, "/v1/explain/" + id, http.StatusNotFound, "may be missing: still catching up"},
		{past{list: behind}, "/v1/runs/" + id + "/output", http.StatusBadGateway, "may exist: still catching up"},
		{past{problem: errors.New("no space left")}, "/healthz", http.StatusServiceUnavailable, "history: no space left"},
		{past{problem: errors.New("no space left")}, "/readyz", http.StatusOK, ""},
		{past{}, "/v1/runs?state=failure", http.StatusBadRequest, "the states are queued, running"},
		{past{}, "/v1/runs?since=yesterday", http.StatusBadRequest, "nor a duration like 2h"},
		{past{}, "/v1/runs?since=2030-01-31T18:00:00+01:00", http.StatusOK, `"runs"`},
	} {
		if status, body := c.history.get(t, c.path); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s: %d %s; want %d with %q", c.path, status, body, c.status, c.want)
		}
	}
}

func TestRuns_passOnTheirFilters(t *testing.T) {
	batch := identity.New()
	after := identity.New()
	last := identity.New()
	p := &past{list: journal.RunList{Runs: []journal.Run{{ID: last, State: journal.RunOK}}, More: true}}
	_, body := p.get(t, "/v1/runs?state=error,lost&label=caf%C3%A9&until=2030-01-31T00:00:00Z&limit=1&batch="+batch.String()+"&after="+after.String())
	want := journal.RunQuery{States: "error,lost", Label: "café", Batch: batch, Before: after, Until: time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC), Limit: 1, Private: true}
	if p.asked != want || !strings.Contains(body, `"next":"`+last.String()) {
		t.Errorf("it asks for %+v, and answers %s", p.asked, body)
	}
}
