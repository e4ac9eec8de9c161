package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// explained waits until who gets an explanation of id that has a cancel, and returns it, also as JSON.
func (w *world) explained(id, who string) (x api.Explained, body string) {
	w.Helper()
	testkit.Eventually(w, "a cancel in the explanation of "+id, func() bool {
		_, body = w.do("GET", pathExplain+strings.TrimPrefix(id, pathRuns+"/"), "", as(who))
		x = api.Explained{}
		return json.Unmarshal([]byte(body), &x) == nil && x.Wave != identity.UUID{}
	})
	return x, body
}

// awaitDenial waits until the registrar, which has just started, is sure that an id is unknown.
func (w *world) awaitDenial() {
	w.Helper()
	testkit.Eventually(w, "status 404 for an unknown id", func() bool {
		resp, _ := w.do("GET", pathExplain+identity.New().String(), "", as("bob"))
		return resp.StatusCode == 404
	})
}

// lacks fails the test if body has one of texts.
func (w *world) lacks(body string, texts ...string) {
	w.Helper()
	for _, text := range texts {
		if strings.Contains(body, text) {
			w.Errorf("%q is in %s", text, body)
		}
	}
}

func TestExplain_namesEachCancelOfABatch(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	batch := identity.New().String()
	first := w.detach("repeat", "0", as("alice"), "X-Tandem-Batch: "+batch)
	w.expect(200, "", "DELETE /v1/runs/"+batch+"?reason=typo", "", as("alice"))
	second := w.detach("repeat", "0", as("alice"), "X-Tandem-Batch: "+batch)
	w.expect(200, "", "DELETE /v1/batches/"+batch+"?reason=disk", "", as("admin"))
	for _, who := range []string{"alice", "admin"} {
		a, earlier := w.explained(first, who)
		b, later := w.explained(second, who)
		w.lacks(earlier, "disk", "admin")
		w.lacks(later, "typo")
		if a.Wave == b.Wave || a.Wave.String() == batch || a.Reason != "typo" || b.Reason != "disk" || b.Origin.Name != "admin" {
			t.Errorf("%s gets\n%s\n%s", who, earlier, later)
		}
		x, _ := w.explained(batch, who)
		text := strings.Join(x.Lines(), "\n")
		if x.Wave != b.Wave || !strings.Contains(text, "1 run canceled by alice@near: typo\n") || !strings.Contains(text, "1 run canceled by admin@near: disk\n") {
			t.Errorf("%s gets\n%s", who, text)
		}
	}
	x, body := w.explained(batch, "observe")
	w.lacks(body, "typo", "disk")
	if len(x.Cancels) != 2 {
		t.Errorf("an observer gets %s", body)
	}
}

func TestExplain_aChosenIDRevealsNothingOfOthers(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	id := identity.New().String() // Both use it for a batch, a trace and a cancel.
	trace := "traceparent: 00-" + strings.ReplaceAll(id, "-", "") + "-00f067aa0ba902b7-01"
	hers := w.detach("repeat", "0", as("alice"), "X-Tandem-Batch: "+id, trace)
	w.expect(200, "", "DELETE "+hers+"?reason=private&wave="+id, "", as("alice"), trace)
	w.explained(hers, "alice")
	w.awaitDenial()
	secrets := []string{"alice", "private", hers[len(hers)-8:]}
	w.lacks(w.expect(404, "", "GET "+pathExplain+id, "", as("bob")), secrets...)

	his := w.detach("repeat", "0", as("bob"), "X-Tandem-Batch: "+id, trace)
	w.lacks(w.expect(200, `"canceled":1`, "DELETE /v1/runs/"+id+"?reason=mine&wave="+id, "", as("bob"), trace), secrets...)
	for _, subject := range []string{his, id, id[28:], strings.ReplaceAll(id, "-", "")} {
		x, body := w.explained(subject, "bob")
		w.lacks(body, secrets...)
		if x.Cause != "mine" {
			t.Errorf("%s is explained as %s", subject, body)
		}
	}
	for _, who := range []string{"alice", "observe"} {
		_, body := w.explained(hers, who)
		w.lacks(body, "bob", "mine")
	}
}

func TestExplain_givesOwnersTheReasonsOfTheirCancelsAndTraces(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	newTrace := func() (id, header string) {
		id = strings.ReplaceAll(identity.New().String(), "-", "")
		return id, "traceparent: 00-" + id + "-00f067aa0ba902b7-01"
	}
	wantReason := func(id, reason string) {
		t.Helper()
		for _, who := range []string{"admin", "dora"} {
			testkit.Eventually(t, who+"'s reason for "+id, func() bool {
				_, body := w.do("GET", pathExplain+id, "", as(who))
				return strings.Contains(body, reason)
			})
		}
		w.lacks(w.expect(200, "", "GET "+pathExplain+id, "", as("observe")), reason)
	}
	trace, header := newTrace()
	hers := w.detach("repeat", "0", as("dora"), header)
	w.expect(200, "", "DELETE "+hers+"?reason=private", "", as("admin"), header)
	x, _ := w.explained(hers, "admin")
	wantReason(x.Wave.String(), "private")
	wantReason(trace, "private")

	// The same ids give her nothing of other work.
	trace, header = newTrace()
	his := w.detach("repeat", "0", as("bob"), header)
	w.expect(200, "", "DELETE "+his+"?reason=secret", "", as("admin"), header)
	x, _ = w.explained(his, "admin")
	own := w.detach("repeat", "0", as("dora"), header)
	w.expect(200, "", "DELETE "+own+"?reason=other&wave="+x.Wave.String(), "", as("cancel"), header)
	w.explained(own, "dora")
	for _, id := range []string{x.Wave.String(), trace} {
		_, body := w.explained(id, "dora")
		w.lacks(body, "secret")
	}
}

func TestExplain_showsReasonsWhereThereAreNoTokens(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	run := w.detach("repeat", "0", "Authorization: Bearer alice~local")
	w.expect(200, "", "DELETE "+run+"?reason=typo", "", "Authorization: Bearer alice~local")
	w.expect(200, "typo", "GET "+run, "")
}

func TestIDs_lastDigitsStandOnlyForOwnWork(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	endingIn := func(last byte) identity.UUID {
		id := identity.New()
		copy(id[12:], []byte{0xab, 0xcd, 0xef, last})
		return id
	}
	const (
		run     = "abcdef01"
		batch   = "abcdef02"
		request = "abcdef03"
	)
	start := func(owner string) {
		p, err := w.near.Find(testkit.Soon(t), "math")
		if err == nil {
			spec := job.Spec{Endpoint: "repeat", Arg: []byte("0"), Unattended: runs.Forever}
			_, err = runs.Starter{Node: w.near}.Start(w.near.Internal(door.Key{}).As(testkit.Soon(t), owner, endingIn(1)), p, spec)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.detach("repeat", "0", as(owner), "X-Tandem-Batch: "+endingIn(2).String())
		ctx, end, err := w.near.Internal(door.Key{}).BeginRequest(t.Context(), owner, endingIn(3))
		if err != nil {
			t.Fatal(err)
		}
		context.AfterFunc(ctx, end)
	}
	routes := []string{
		"GET /v1/runs/" + run, "GET /v1/batches/" + batch, "GET " + pathExplain + run, "GET " + pathExplain + batch, "GET " + pathExplain + request,
		"DELETE /v1/runs/" + run, "DELETE /v1/runs/" + batch, "DELETE /v1/contexts/" + request,
	}
	w.awaitDenial()
	for range 2 { // One match of another owner, and then two.
		start("alice")
		for _, route := range routes {
			w.lacks(w.expect(404, "", route, "", as("bob")), "alice")
		}
	}
	start("bob")
	for _, route := range routes {
		w.lacks(w.expect(200, "bob", route, "", as("bob")), "alice")
	}
	list, err := runs.Client{Node: w.near}.List(testkit.Soon(t), journal.RunQuery{ID: run, By: "bob", Limit: 1})
	if err != nil || len(list.Runs) != 1 {
		t.Fatal(list, err)
	}
	testkit.Eventually(t, "the registrar has both runs of alice", func() bool { // Their node reports them later.
		_, err := w.near.Internal(door.Key{}).Journal().Explain(testkit.Soon(t), run, "alice")
		return errors.Is(err, cluster.ErrMisuse)
	})
	for _, route := range routes {
		w.lacks(w.expect(409, "ambiguous", route, "", as("alice")), list.Runs[0].ID.String())
	}
}

func TestExplain_thePathOfARunBeginsAtItsCanceller(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	for _, way := range []string{"RUN", "RUN?kill=true", "/v1/batches/BATCH"} {
		batch := identity.New().String()
		run := w.detach("repeat", "0", as("alice"), "X-Tandem-Batch: "+batch)
		w.expect(200, "", "DELETE "+strings.NewReplacer("RUN", run, "BATCH", batch).Replace(way), "", as("admin"))
		own, body := w.explained(run, "alice")
		w.lacks(body, `"path"`)
		for _, id := range []string{run, batch, own.Wave.String()} {
			x, _ := w.explained(id, "observe")
			text := strings.Join(x.Lines(), "\n")
			w.lacks(text, "who asked")
			if !strings.Contains(text, "\nadmin@near\n└─ run "+run[len(run)-8:]+" of alice ") {
				t.Errorf("after DELETE %s:\n%s", way, text)
			}
		}
	}
}

func TestExplain_hasTheAttemptsOfARun(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	run := w.detach("double", "-1", as("alice"), "X-Tandem-Retries: 1", "X-Tandem-Retry-Delay: 1ms")
	w.expect(200, `"state":"error"`, "GET "+run+"?wait=20s", "", as("alice"))
	for _, who := range []string{"alice", "admin", "observe"} {
		x, body := w.detailed(strings.TrimPrefix(run, pathRuns+"/"), who, func(x *api.Explained) bool { return x.Attempts != nil })
		if len(x.Attempts) != 1 || strings.Contains(x.Attempts[0].Reason, "negative") == (who == "observe") {
			t.Errorf("%s gets %s", who, body)
		}
	}
}

func TestExplain_hasTheErrorOfACallOnlyForItsReaders(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	resp, _ := w.do("POST", "/v1/actors/math/double", "-1", as("alice"))
	for who, reads := range map[string]bool{"alice": true, "admin": true, "observe": false} {
		x, body := w.detailed(resp.Header.Get(headerContext), who, func(x *api.Explained) bool { return x.Call != nil })
		if (x.Error != nil) != reads || !reads && x.Call.Summary != "" {
			t.Errorf("%s gets %s", who, body)
		}
	}
}

// detailed waits until who gets an explanation of id with the details that has asks for, and returns it, also as JSON.
func (w *world) detailed(id, who string, has func(*api.Explained) bool) (x api.Explained, body string) {
	w.Helper()
	testkit.Eventually(w, "the details of "+id, func() bool {
		_, body = w.do("GET", pathExplain+id, "", as(who))
		x = api.Explained{}
		return json.Unmarshal([]byte(body), &x) == nil && has(&x) && x.Detailed
	})
	return x, body
}
