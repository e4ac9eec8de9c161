package api

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// The names of the query parameters [Headers.Call] and [Headers.Tied].
const (
	ParamCall = "call"
	ParamTied = "tied"
)

// PlanHeaders are the headers for retries, for a later begin and for unique runs. Each implies the queue. Those of
// [runopt.PlanNames] are read by their names, so their fields only describe the API.
type PlanHeaders struct {
	AtMostOnce     string `header:"X-Tandem-At-Most-Once" doc:"With true, the run does not start again after a drain or a crash. It implies X-Tandem-Queue."`
	AtLeastOnce    string `header:"X-Tandem-At-Least-Once" doc:"With true, the run has 25 retries and a lease of 45s, unless other options say otherwise. With false, it is not repeated. It implies X-Tandem-Queue."`
	Retries        string `header:"X-Tandem-Retries" doc:"How many attempts may follow errors and crashes. 0 means X-Tandem-At-Most-Once. The default is that of the function, or else none after an error and 3 after crashes. It implies X-Tandem-Queue."`
	RetryOn        string `header:"X-Tandem-Retry-On" doc:"After which ends the run is tried again: error, timeout, drained or lost, with commas between them. The default is error,drained,lost."`
	RetryDelay     string `header:"X-Tandem-Retry-Delay" doc:"The pause before the first retry, like 5s. Later pauses are longer. The default is 1s."`
	RequeueOnDrain string `header:"X-Tandem-Requeue-On-Drain" doc:"With true, a run that the stop of its node has canceled waits again, and uses up no retry. By default it does, unless it is a call, has zero retries, or its retry-on lacks drained. It implies X-Tandem-Queue."`
	DeployWait     string `header:"X-Tandem-Deploy-Wait" doc:"How long the run waits for a deploy, like 10m, if no machine has its function or takes its arguments. The default is that of the function, or else 1h, and none for a call. It implies X-Tandem-Queue."`

	Delay      string `header:"X-Tandem-Delay" doc:"The run is due after this time, like 10m. It implies X-Tandem-Queue."`
	At         string `header:"X-Tandem-At" doc:"The run is due at this time (RFC 3339). It implies X-Tandem-Queue."`
	Expires    string `header:"X-Tandem-Expires" doc:"A duration from now, or a time. If the run has not begun by then, it ends in the state deadline. It implies X-Tandem-Queue."`
	Unique     string `header:"X-Tandem-Unique" doc:"A text in UTF-8, percent-encoded. While a run of the owner with this text is open, the request gets that run, with Idempotency-Replayed, unless that run is canceled. It implies X-Tandem-Queue."`
	After      string `header:"X-Tandem-After" doc:"The whole id of a run or a batch of the same owner, or those of several runs with commas between them. The run begins when that has succeeded, and is canceled otherwise. It implies X-Tandem-Queue."`
	AfterCount string `header:"X-Tandem-After-Count" doc:"In place of X-Tandem-After, for a list that is empty or too long for a header: the body begins with so many whole ids of runs, each followed by a line feed."`
	AfterTree  string `header:"X-Tandem-After-Tree" doc:"In place of X-Tandem-After: the whole id of a run, whose descendants count, too."`
	AfterAny   string `header:"X-Tandem-After-Any" doc:"With true, the run begins after any end of the work for which it waits."`
	ID         string `header:"X-Tandem-Run" doc:"The id that the run is to have: any UUID. While the history has that run, the same request starts nothing more and gets it. It implies X-Tandem-Queue."`

	UniqueWhile string `header:"X-Tandem-Unique-While" doc:"With waiting, X-Tandem-Unique does not give a run that works: one more is queued, and begins after that run. The default is open."`
}

// HeaderOf returns the header for one of [runopt.PlanNames].
func HeaderOf(option string) string { return http.CanonicalHeaderKey("X-Tandem-" + option) }

// planNames are the names of [PlanHeaders]. They begin with those for [runopt.PlanNames].
var planNames = func() (names []string) {
	for _, option := range runopt.PlanNames {
		names = append(names, HeaderOf(option))
	}
	return append(names, "X-Tandem-Unique", "X-Tandem-After", "X-Tandem-After-Count", "X-Tandem-After-Tree", "X-Tandem-Run")
}()

// parsePlan sets the options that h has, and reports whether there are any. all are the headers of the request.
func (h *PlanHeaders) parsePlan(all http.Header, o *runopt.Options) (hasPlan bool, err error) {
	if err := checkSingle(all, planNames...); err != nil {
		return false, err
	}
	if err := checkSingle(all, "X-Tandem-After-Any"); err != nil {
		return false, err
	}
	if o.AfterAny, err = parseBool("X-Tandem-After-Any", h.AfterAny); err != nil {
		return false, err
	}
	if h.After+h.AfterCount != "" && h.AfterTree != "" {
		return false, web.Problemf(http.StatusBadRequest, "invalid", "a run waits for only one run, list, batch or tree").
			WithHint("leave out X-Tandem-After or X-Tandem-After-Tree")
	}
	for i, option := range runopt.PlanNames {
		if text := all.Get(planNames[i]); text != "" {
			if err := o.Set(option, runopt.WithUnit(option, text)); err != nil {
				return false, inHeader(planNames[i], text, err)
			}
		}
	}
	if o.Unique, err = url.PathUnescape(h.Unique); err != nil {
		return false, inHeader("X-Tandem-Unique", h.Unique, errors.New(hintEncode))
	}
	if err := h.parseAfter(o); err != nil {
		return false, err
	}
	hasHeader := slices.ContainsFunc(planNames, func(name string) bool { return all[name] != nil })
	return hasHeader || o.AfterAny || h.ID != "", nil
}

// inHeader returns the problem for an error in the header of that name, or nil.
func inHeader(name, text string, err error) error {
	if err == nil {
		return nil
	}
	return web.Problemf(http.StatusBadRequest, "invalid", "%s: %.40q: %.200v", name, text, err)
}

// parseWholeID reads an id that is not zero. Its last digits alone are not enough.
func parseWholeID(text string) (id identity.UUID, err error) {
	if id.UnmarshalText([]byte(text)) != nil || id == (identity.UUID{}) {
		return id, errors.New("want a whole id")
	}
	return id, nil
}

// addPlanTo writes the options of [job.Spec.Plan] to the hash of a request, unless they are all unset.
func addPlanTo(hash io.Writer, s *job.Spec) {
	p := s.Plan()
	if p == nil {
		return
	}
	// A write to a hash never fails.
	_, _ = fmt.Fprintf(hash, "retries %d %d %d ", *cmp.Or(s.Retries, new(-1)), s.RetryOn, s.RetryDelay)
	_, _ = fmt.Fprintf(hash, "times %d %d %d %d ", s.Delay, s.At.UnixMicro(), s.ExpiresIn, s.ExpiresAt.UnixMicro())
	_, _ = fmt.Fprintf(hash, "unique %q after %v %t %t ", s.Unique, s.After, s.AfterTree, s.AfterAny)
	if p.HasExtras() {
		_, _ = fmt.Fprintf(hash, "extras %x ", queue.Marshal(p.Extras))
	}
}
