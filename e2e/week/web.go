//go:build unix

package main

import (
	"cmp"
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
	Function string            `json:"function"`
	Report   string            `json:"report"` // If set, the entity with this key does the job.
	Order    json.RawMessage   `json:"order"`
	Orders   []json.RawMessage `json:"orders"` // For the page queue-all.
	DelayMS  int               `json:"delay_ms"`
	Unique   string            `json:"unique"`
	Group    string            `json:"group"`
	After    []string          `json:"after"`
	ID       string            `json:"id"`
	User     string            `json:"user"`
	Timeout  time.Duration     `json:"timeout"` // Of the request itself.

	// Only a few marked runs have these options.
	Retries int `json:"retries"`
	LeaseMS int `json:"lease_ms"`
}

// A status is each answer.
type status struct {
	ID        string   `json:"id"`
	IDs       []string `json:"ids"`
	State     string   `json:"state"`
	Canceller string   `json:"canceller"`
	Reason    string   `json:"reason"`
	Size      int      `json:"size"` // Of the result.
	Error     string   `json:"error"`
	MayExist  bool     `json:"may_exist"` // In spite of the error.
}

type site[O order] struct{ node *cluster.Node }

func (s site[O]) routes() *http.ServeMux {
	mux := http.NewServeMux()
	for path, handle := range map[string]func(context.Context, request) (status, error){
		"queue": s.queue, "queue-all": s.queueAll, "status": s.status, "wait": s.wait, "stop": s.stop,
	} {
		mux.HandleFunc("POST /"+path, func(w http.ResponseWriter, r *http.Request) {
			var asked request
			var answer status
			err := json.NewDecoder(r.Body).Decode(&asked)
			ctx, cancel := context.WithTimeout(r.Context(), cmp.Or(asked.Timeout, requestTimeout))
			defer cancel()
			if err == nil {
				answer, err = handle(ctx, asked)
			}
			if err != nil {
				answer.Error = err.Error()
				w.WriteHeader(statusOf(err))
			}
			_ = json.NewEncoder(w).Encode(answer) // If this fails, the trial sees no answer.
		})
	}
	return mux
}

var errNoPage = errors.New("this version has no such page")

// statusOf returns 500 for an error that neither an outage, a slow handler nor the version explains.
func statusOf(err error) int {
	for _, passing := range []error{errNoPage, cluster.ErrUnreachable, context.DeadlineExceeded} {
		if errors.Is(err, passing) {
			return http.StatusServiceUnavailable
		}
	}
	switch {
	case errors.As(err, new(*cluster.TooSlow)):
		return http.StatusServiceUnavailable
	case errors.Is(err, cluster.ErrNotFound):
		return http.StatusNotFound
	}
	return http.StatusInternalServerError
}

func (s site[O]) portal(r request) *cluster.Portal {
	if r.Report != "" {
		return s.node.Entity("report", r.Report)
	}
	return s.node.Named("goshop")
}

func (s site[O]) queue(ctx context.Context, r request) (status, error) {
	if r.Function == "gift" && os.Getenv("WEEK_FUNCTION") == "" {
		return status{}, errNoPage
	}
	var o O
	if err := json.Unmarshal(r.Order, &o); err != nil { // A version without coupons drops them here.
		return status{}, err
	}
	run, err := cluster.Func[O, string](r.Function).Queue(ctx, s.portal(r), o, cluster.RunOptions{
		Delay: time.Duration(r.DelayMS) * time.Millisecond, Unique: r.Unique, Group: r.Group, After: r.After,
		Retries: r.Retries, LostAfter: time.Duration(r.LeaseMS) * time.Millisecond,
	})
	if unconfirmed, ok := errors.AsType[*cluster.UnconfirmedError](err); ok {
		return status{ID: unconfirmed.ID, MayExist: true}, err
	}
	return status{ID: run.ID()}, err
}

func (s site[O]) queueAll(ctx context.Context, r request) (answer status, _ error) {
	runs := make([]cluster.NewRun[O], len(r.Orders))
	for i, order := range r.Orders {
		if err := json.Unmarshal(order, &runs[i].Arg); err != nil {
			return answer, err
		}
	}
	queued, err := cluster.Func[O, string](r.Function).QueueAll(ctx, s.portal(r), runs)
	for _, run := range queued {
		answer.IDs = append(answer.IDs, run.ID())
	}
	return answer, err
}

func (s site[O]) find(ctx context.Context, r request) (*cluster.Run[string], error) {
	return cluster.Func[O, string](r.Function).FindRun(ctx, s.portal(r), r.ID)
}

func (s site[O]) status(ctx context.Context, r request) (status, error) {
	run, err := s.find(ctx, r)
	if err != nil {
		return status{}, err
	}
	info, err := run.Info(ctx)
	return status{ID: r.ID, State: info.State, Canceller: info.Canceller.Name, Reason: info.Reason}, err
}

func (s site[O]) wait(ctx context.Context, r request) (status, error) {
	run, err := s.find(ctx, r)
	if err != nil {
		return status{}, err
	}
	result, err := run.Wait(ctx)
	return status{ID: r.ID, Size: len(result)}, err
}

func (s site[O]) stop(ctx context.Context, r request) (status, error) {
	run, err := s.find(ctx, r)
	if err != nil {
		return status{}, err
	}
	return status{ID: r.ID}, run.Cancel(cluster.OnBehalfOf(ctx, r.User), errors.New("pressed Stop"))
}
