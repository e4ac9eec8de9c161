package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
)

// relayTimeout ends a request before the test gives it up, so that the test sees the client's error.
const relayTimeout = 7 * time.Second

// A relay turns each request into calls of one client.
type relay struct{ tasks *cluster.Portal }

// serveRelay uses the login that tandem login has saved.
func serveRelay(addr string) error {
	c, err := client.New(client.Config{})
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	r, mux := relay{c.Named(actor)}, http.NewServeMux()
	mux.Handle("POST /v1/runs", answer(r.queue))
	mux.Handle("GET /v1/runs/{id}", answer(r.wait))
	mux.Handle("DELETE /v1/runs/{id}", answer(r.cancel))
	fmt.Println("ready")
	return (&http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}).Serve(listener)
}

// answer gives the status 503 to the errors that a fault may cause, and 400 to all others.
func answer(handle func(context.Context, *http.Request) (string, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), relayTimeout)
		defer cancel()
		switch text, err := handle(ctx, req); {
		case err == nil:
			_, _ = fmt.Fprint(w, text) // The test may have left.
		case errors.Is(err, cluster.ErrUnreachable), errors.Is(err, cluster.ErrBusy), errors.Is(err, ctx.Err()):
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		default:
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	}
}

// queue returns the id of the run.
func (r relay) queue(ctx context.Context, req *http.Request) (string, error) {
	var start struct {
		Task    task
		Options cluster.RunOptions
	}
	if err := json.NewDecoder(req.Body).Decode(&start); err != nil {
		return "", err
	}
	run, err := work.Queue(ctx, r.tasks, start.Task, start.Options)
	if err != nil {
		return "", err
	}
	return run.ID(), nil
}

// wait returns the state that the outcome of Wait stands for, a space, and the result or the error.
func (r relay) wait(ctx context.Context, req *http.Request) (string, error) {
	run, err := work.FindRun(ctx, r.tasks, req.PathValue("id"))
	if err != nil {
		return "", err
	}
	result, err := run.Wait(ctx)
	switch {
	case err == nil:
		return "ok " + result, nil
	case errors.As(err, new(*cluster.Canceled)):
		return "canceled " + err.Error(), nil
	case errors.As(err, new(*cluster.RemoteError)):
		return "error " + err.Error(), nil
	case errors.As(err, new(*cluster.LinkLost)):
		return "lost " + err.Error(), nil
	}
	return "", err
}

func (r relay) cancel(ctx context.Context, req *http.Request) (string, error) {
	run, err := work.FindRun(ctx, r.tasks, req.PathValue("id"))
	if err != nil {
		return "", err
	}
	return "", run.Cancel(ctx, errors.New("the client has lost interest"))
}
