package service_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
)

// The tests of package server run Main in real processes, beside a server.

func TestHTTPAndGo_needTheContextOfASetup(t *testing.T) {
	t.Parallel()
	if err := service.HTTP(t.Context(), &http.Server{Addr: "127.0.0.1:0"}); !errors.Is(err, cluster.ErrMisuse) {
		t.Errorf("HTTP returns %v", err)
	}
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("Go panics with %v", err)
		}
	}()
	service.Go(t.Context(), func(context.Context) error { return nil })
}
