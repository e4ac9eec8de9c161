package integration_test

import (
	"errors"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// post asks w's registrar to cancel an actor, as a page from origin would.
func (w *world) post(uuid, origin, body string) (status int, answer string) {
	w.Helper()
	r, err := http.NewRequestWithContext(w.Context(), http.MethodPost, w.HTTPURL+"/dashboard/cancel/"+uuid, strings.NewReader(body))
	if err != nil {
		w.Fatal(err)
	}
	r.Header.Set("Origin", origin)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		w.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		w.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// uuid returns that of the only actor of that name.
func (w *world) uuid(actor string) string {
	w.Helper()
	c, err := httpapi.NewClient(w.HTTPURL)
	if err != nil {
		w.Fatal(err)
	}
	defer c.Close()
	list, err := c.Actors(w.Context(), httpapi.Query{Name: actor})
	if err != nil || len(list.Actors) != 1 {
		w.Fatalf("%d actors are named %s, %v", len(list.Actors), actor, err)
	}
	return list.Actors[0].Actor.UUID.String()
}

func TestCancel_needsAReasonAndTheFlag(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	w := newWorld(t, daemon.Config{Actions: true})
	w.node("one", "echo", "other")
	uuid := w.uuid("echo")
	for _, tt := range []struct {
		uuid, origin, body string
		status             int
		want               string
	}{
		{uuid, w.HTTPURL, `{}`, http.StatusUnprocessableEntity, "a reason of 1 to 1024 bytes is needed"},
		{uuid, w.HTTPURL, `{"reason":" "}`, http.StatusUnprocessableEntity, "a reason of 1 to 1024 bytes is needed"},
		{uuid, w.HTTPURL, `{"reason":"it","by":"\u0007"}`, http.StatusUnprocessableEntity, "your name: name"},
		{uuid, w.HTTPURL, `no`, http.StatusBadRequest, "cannot be read"},
		{"01a282e3-bd79-7b98-bcf9-ad2efe003c82", w.HTTPURL, `{"reason":"it"}`, http.StatusNotFound, `"nothing that runs has this id"`},
		{"echo", w.HTTPURL, `{"reason":"it"}`, http.StatusNotFound, "is not an id"},
		{uuid, "http://example.org", `{"reason":"it"}`, http.StatusForbidden, "web pages of other sites may not change anything"},
		{uuid, w.HTTPURL, `{"reason":"it","by":"alice"}`, http.StatusNoContent, ""},
		{w.uuid("other"), w.HTTPURL, `{"reason":"` + strings.Repeat("語", 200) + `"}`, http.StatusNoContent, ""}, // As much as the page lets one write.
	} {
		if status, answer := w.post(tt.uuid, tt.origin, tt.body); status != tt.status || !strings.Contains(answer, tt.want) {
			t.Errorf("%s from %s: %d, %s", tt.body, tt.origin, status, answer)
		}
	}

	w = newWorld(t, daemon.Config{})
	w.node("one", "echo")
	if status, answer := w.post(w.uuid("echo"), w.HTTPURL, `{"reason":"it"}`); status != http.StatusForbidden || !strings.Contains(answer, "--dashboard-actions") {
		t.Errorf("a read-only dashboard: %d, %s", status, answer)
	}
}

// Many actors may share a name. A registrar names only the newest of them to a node that
// looks for the name: as many as fit one answer, and with names this long that are 430.
func TestCancel_reachesTheOldestOfManyNamesakes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{Actions: true})
	name := strings.Repeat("n", identity.MaxName)
	n := w.node(name, name)
	oldest := w.uuid(name)
	var spawned sync.WaitGroup
	for range 500 {
		spawned.Go(func() {
			if _, err := n.Spawn(w.Context(), name); err != nil {
				w.Error(err)
			}
		})
	}
	spawned.Wait()
	if status, answer := w.post(oldest, w.HTTPURL, `{"reason":"it is the oldest"}`); status != http.StatusNoContent {
		t.Errorf("%d, %s", status, answer)
	}
}

func TestCancel_endsAllOfAName(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	w := newWorld(t, daemon.Config{Actions: true})
	one := w.node("one", "echo", "other")
	uuid := w.uuid("echo")
	w.node("two", "echo", "echo")
	if status, answer := w.post(uuid, w.HTTPURL, `{"reason":"it","all":true}`); status != http.StatusNoContent {
		t.Fatalf("%d, %s", status, answer)
	}
	if all, err := one.FindAll(w.Context(), "echo"); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("%v go on, %v", all, err)
	}
	if _, err := one.Find(w.Context(), "other"); err != nil {
		t.Error(err)
	}
}

// The registrar's API ends a single context, also if its dashboard is read-only.
func TestCancel_byTheAPI(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	w := newWorld(t, daemon.Config{})
	one := w.node("one", "render")
	c, err := httpapi.NewClient(w.HTTPURL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w.begin(one, "customer", job{Then: []string{"render"}})
	running := func() []httpapi.Running {
		list, err := c.Contexts(w.Context(), true)
		if err != nil {
			t.Fatal(err)
		}
		return list.Contexts
	}
	for len(running()) == 0 {
		runtime.Gosched()
	}
	path := w.HTTPURL + "/v1/contexts/" + running()[0].Context.String() + "?reason=too+expensive"
	for _, status := range []int{http.StatusOK, http.StatusNotFound} {
		r, err := http.NewRequestWithContext(w.Context(), http.MethodDelete, path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != status {
			t.Errorf("%s, want %d: %s", resp.Status, status, text)
		}
	}
	if _, err := one.Find(w.Context(), "render"); err != nil {
		t.Error(err)
	}
}
