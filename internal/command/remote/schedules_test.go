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

func TestSchedules_listsAllPages(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := `{"schedules": [{"owner": "ann", "name": "a"}], "next": "ann/a"}`
		if r.URL.Query().Get("after") == "ann/a" {
			body = `{"schedules": [{"owner": "ann", "name": "b"}]}`
		}
		_, _ = w.Write([]byte(body))
	}))
	defer server.Close()
	gw, err := client.New(server.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	defer gw.Close()
	if all, err := Through(gw).Schedules().List(t.Context(), ""); err != nil || len(all) != 2 || all[1].Name != "b" {
		t.Errorf("got %+v, %v; want a and b", all, err)
	}
}
