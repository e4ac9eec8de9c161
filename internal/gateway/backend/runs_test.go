package backend

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// tryAt carries out r at a gateway that gives each request the same answer.
func tryAt(t *testing.T, r runapi.Request, answer func(http.ResponseWriter)) runapi.Answer {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { answer(w) }))
	defer server.Close()
	gw, err := client.New(server.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	return Backend{Gateway: gw}.Try(t.Context(), r)
}

func TestQueue_blamesTheIDOnlyIfItIsReserved(t *testing.T) {
	t.Parallel()
	reserved := identity.UUID(bytes.Repeat([]byte{0xff}, 16))
	_, why := queue.ParseID(reserved.String())
	for id, want := range map[identity.UUID]string{
		reserved:       fmt.Sprintf(`the server refuses the id of the run: "ffffffff-ffff-ffff-ffff-ffffffffffff": %v`, why),
		identity.New(): "other words",
	} {
		a := tryAt(t, runapi.Request{Op: runapi.Queue, Actor: "math", Run: id}, web.Problemf(http.StatusBadRequest, "invalid", "other words").Write)
		if f := a.Failure; f == nil || f.Kind != runapi.Misuse || f.Text != want {
			t.Errorf("%v: got %+v, want %s", id, f, want)
		}
	}
}

func TestList_isCompleteOnlyWithoutADoubt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		list       journal.RunList
		isComplete bool
	}{
		"a silent node": {journal.RunList{Runs: []journal.Run{{ID: identity.New(), State: journal.RunUnknown}}}, true},
		"a doubt":       {journal.RunList{Doubt: "other words"}, false},
	} {
		a := tryAt(t, runapi.Request{Op: runapi.List}, func(w http.ResponseWriter) {
			if err := json.NewEncoder(w).Encode(api.RunsOf(c.list, nil)); err != nil {
				t.Error(err)
			}
		})
		isDenied := a.Failure != nil && a.Failure.Kind == runapi.Denied
		if (a.Failure == nil) != c.isComplete || isDenied {
			t.Errorf("%s: got the failure %+v", name, a.Failure)
		}
	}
}
