//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

const requestTimeout = 5 * time.Second

// A request is the body of a request that concerns jobs.
type request struct {
	Function string          `json:"function"`
	Order    json.RawMessage `json:"order"`
	DelayMS  int             `json:"delay_ms"`
	Unique   string          `json:"unique"`
	After    []string        `json:"after"`
	ID       string          `json:"id"`
	User     string          `json:"user"`
}

// A status is each answer.
type status struct {
	ID        string `json:"id"`
	State     string `json:"state"`
	Canceller string `json:"canceller"`
	Reason    string `json:"reason"`
}

type site[O order] struct{ shop *cluster.Portal }

func (s site[O]) routes() *http.ServeMux {
	mux := http.NewServeMux()
	for path, handle := range map[string]func(context.Context, request) (status, error){"queue": s.queue, "status": s.status, "stop": s.stop} {
		mux.HandleFunc("POST /"+path, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
			defer cancel()
			var asked request
			var answer status
			err := json.NewDecoder(r.Body).Decode(&asked)
			if err == nil {
				answer, err = handle(ctx, asked)
			}
			if err != nil {
				http.Error(w, err.Error(), statusOf(err))
				return
			}
			_ = json.NewEncoder(w).Encode(answer) // If this fails, the trial sees no answer.
		})
	}
	return mux
}

var errNoPage = errors.New("this version has no such page")

// statusOf returns 500 for an error that neither an outage nor the version explains.
func statusOf(err error) int {
	for _, passing := range []error{errNoPage, cluster.ErrUnreachable, context.DeadlineExceeded} {
		if errors.Is(err, passing) {
			return http.StatusServiceUnavailable
		}
	}
	return http.StatusInternalServerError
}

func (s site[O]) queue(ctx context.Context, r request) (status, error) {
	if r.Function == "gift" && os.Getenv("WEEK_FUNCTION") == "" {
		return status{}, errNoPage
	}
	var o O
	if err := json.Unmarshal(r.Order, &o); err != nil { // A version without coupons drops them here.
		return status{}, err
	}
	options := cluster.RunOptions{Delay: time.Duration(r.DelayMS) * time.Millisecond, Unique: r.Unique, After: r.After}
	run, err := cluster.Func[O, string](r.Function).Queue(ctx, s.shop, o, options)
	if err != nil {
		return status{}, err
	}
	return status{ID: run.ID()}, nil
}

func (s site[O]) status(ctx context.Context, r request) (status, error) {
	run, err := cluster.Func[O, string](r.Function).FindRun(ctx, s.shop, r.ID)
	if err != nil {
		return status{}, err
	}
	info, err := run.Info(ctx)
	return status{ID: r.ID, State: info.State, Canceller: info.Canceller.Name, Reason: info.Reason}, err
}

func (s site[O]) stop(ctx context.Context, r request) (status, error) {
	run, err := cluster.Func[O, string](r.Function).FindRun(ctx, s.shop, r.ID)
	if err != nil {
		return status{}, err
	}
	return status{ID: r.ID}, run.Cancel(cluster.OnBehalfOf(ctx, r.User), errors.New("pressed Stop"))
}
