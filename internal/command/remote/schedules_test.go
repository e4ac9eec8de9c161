package remote

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/schedules"
)

func TestSchedules_sendsTheArgumentAsItWasTyped(t *testing.T) {
	t.Parallel()
	const arg = `"<a&b>"`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var got schedules.Definition
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil || string(got.Arg) != arg {
			t.Errorf("got %s, %v; want %s", got.Arg, err, arg)
		}
		_, _ = w.Write([]byte("{}"))
	}))
	defer server.Close()
	gw, err := client.New(server.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	defer gw.Close()
	if _, err := Through(gw).Schedules().Put(t.Context(), "night", &schedules.Definition{Arg: []byte(arg)}); err != nil {
		t.Error(err)
	}
}
