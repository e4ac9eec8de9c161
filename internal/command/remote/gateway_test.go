package remote

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
)

func TestPost_sendsNoInputTwice(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) > 1 {
			fmt.Fprint(w, `{}`)
			return
		}
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprint(w, `{"status": 429, "code": "busy", "begun": true}`)
	}))
	defer server.Close()
	gw, err := client.New(server.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	defer gw.Close()
	if err := (viaGateway{gw}).post(t.Context(), "id", false, client.Messages{Data: []byte("1\n2\n")}); err == nil || requests.Load() != 1 {
		t.Errorf("post = %v after %d requests, want a failure after one", err, requests.Load())
	}
}

func TestCancelID_saysWhyTheGatewayFoundNothing(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"status": 404, "code": "run-not-found", "detail": "your token needs the scope cancel"}`)
	}))
	defer server.Close()
	gw, err := client.New(server.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	defer gw.Close()
	_, err = Through(gw).CancelID(t.Context(), "3f2a91c4", api.Why{})
	if failure, ok := errors.AsType[*cli.Error](err); !ok || !strings.Contains(failure.Error(), "scope cancel") {
		t.Errorf("got %#v, want the gateway's text", err)
	}
}
