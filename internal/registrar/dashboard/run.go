package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/stored"
	"github.com/tandem-actors/tandem/internal/stored/formats"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	maxValue = 1 << 20  // How many bytes of its arguments or its result the page of a run gets.
	cutValue = 64 << 10 // How many it gets of a larger one.
)

// runDetails is all that the page of a run shows, but its log.
type runDetails struct {
	Run           journal.Run          `json:"run"`
	RetriedAs     identity.UUID        `json:"retried_as,omitzero"`
	Unreadable    string               `json:"unreadable,omitempty"`
	Arguments     string               `json:"arguments,omitempty"`
	ArgumentsGone bool                 `json:"arguments_gone,omitempty"`
	ArgumentsCut  bool                 `json:"arguments_cut,omitempty"`
	Result        string               `json:"result,omitempty"`
	ResultGone    bool                 `json:"result_gone,omitempty"`
	ResultCut     bool                 `json:"result_cut,omitempty"`
	Error         *runs.Failure        `json:"error,omitempty"`
	AttemptError  *runs.Failure        `json:"attempt_error,omitempty"` // Of the earlier attempt that the request names.
	Trace         journal.TraceID      `json:"trace,omitzero"`
	TraceURL      string               `json:"trace_url,omitempty"`
	Doubt         string               `json:"doubt,omitempty"`
	Explanation   *journal.Explanation `json:"explanation,omitempty"`
}

// A cacheKey is the key of an answer in a [memo].
type cacheKey struct {
	user
	pattern, id, detail string
}

// cacheKeyOf returns the cache key for r: its user, its route, the id in its path, and any further detail that the
// answer depends on.
func cacheKeyOf(r *http.Request, u user, detail string) cacheKey {
	return cacheKey{u, r.Pattern, r.PathValue("id"), detail}
}

// showRun returns the data for the page of a run. If u may not read the run's contents, the answer says why. A request
// without a token cannot be the owner's, so it is told why it lacks the rights of an admin instead.
func (d *Dashboard) showRun(r *http.Request, u user) (runDetails, error) {
	q := cacheKeyOf(r, u, r.URL.Query().Get("attempt"))
	details, err := loadCached(r.Context(), d.logCache, q, func(ctx context.Context) (runDetails, error) {
		details, err := d.describeRun(ctx, q.id, u)
		if err == nil {
			d.addTrace(&details)
			err = d.addAttempt(&details, q.detail, u)
		}
		return details, err
	})
	if err == nil && !u.Viewer.Reads(details.Run.By) {
		details.Unreadable = "only its owner and admins may read its arguments, its result, its error and its log"
		// An empty owner means that the request has no token.
		if refusal := web.Require(r.Context(), keys.Admin); refusal != nil && web.Owner(r.Context()) == "" {
			details.Unreadable = refusal.Detail
		}
	}
	return details, err
}

// describeRun returns the run with that id, and who canceled it. It adds the arguments, the result and the error only
// if u may read them. A missing result is reported as gone only if all reads succeeded.
func (d *Dashboard) describeRun(ctx context.Context, id string, u user) (runDetails, error) {
	run, err := d.resolverFor(u).Run(id)
	if err != nil {
		return runDetails{}, err
	}
	details := runDetails{Run: run}
	details.RetriedAs, _ = d.RetryOf(ctx, run) // If the store fails, so does the read of the contents, which says so.
	if run.State == journal.RunCanceled {
		details.Explanation = d.explainRun(ctx, &run, u)
	}
	if !u.Viewer.Reads(run.By) {
		return details, nil
	}
	// The argument true also fetches the result, from the run's node if necessary.
	c := d.contentsOf(ctx, run, true)
	details.Arguments, details.ArgumentsCut = clipValue(tagged.ShowArguments(run.Format, c.args))
	details.Result, details.ResultCut = clipValue(d.formatterFor(run)(c.end.Result))
	details.ArgumentsGone, details.ResultGone = c.noArgs, c.end.NoResult && c.incomplete == nil
	// Doubt tells the user why parts may be missing. It is empty if all reads succeeded.
	details.Error, details.Doubt = errorOf(&c.end), uncertain.Reason(c.incomplete)
	return details, nil
}

// formatterFor returns a function that formats the result and the messages of run for people. Values may use the
// encoding of package tagged for types that JSON lacks. For a run without a format, only its record tells
// whether they do, so the callback reads it on demand. A failed read counts as a missing record.
func (d *Dashboard) formatterFor(run journal.Run) tagged.View {
	return tagged.NewView(func() bool {
		if run.Format != "" {
			return run.Format == tagged.FormatTags
		}
		record, _ := d.cfg.History.ReadRecord(queue.RecordID(&run))
		return formats.MayBeTagged(record)
	})
}

// clipValue returns value, or its start if it is too large for a page.
func clipValue(value []byte) (_ string, isCut bool) {
	if len(value) <= maxValue {
		return string(value), false
	}
	return strings.ToValidUTF8(string(value[:cutValue]), ""), true
}

// ErrorOf returns the error of run, or nil if it has none. incomplete says why a part may be missing. The caller
// decides who may read it.
func (d *Dashboard) ErrorOf(run journal.Run) (_ *runs.Failure, incomplete error) {
	if !run.IsOver() || run.State == journal.RunOK {
		return nil, nil
	}
	ctx, stop := context.WithTimeout(d.lifetime, readTimeout)
	defer stop()
	// The argument false skips fetching the result.
	c := d.contentsOf(ctx, run, false)
	return errorOf(&c.end), c.incomplete
}

// errorOf returns the error to show for end, or nil if the run is unfinished, succeeded, or was canceled without a
// stack trace.
func errorOf(end *runs.End) *runs.Failure {
	if !end.Run.IsOver() || end.Run.State == journal.RunOK {
		return nil
	}
	if end.Run.State == journal.RunCanceled && end.Stack == "" { // The run itself says who canceled it, and why.
		return nil
	}
	return &runs.Failure{Type: end.ErrorType, Message: end.Run.Reason, Source: end.Source, Stack: tagged.ShowTrace(end.Stack)}
}

// contents is what only the owner of a run and admins may read, except for the log.
type contents struct {
	args       []byte
	noArgs     bool
	end        runs.End
	incomplete error // Why something may be missing that is still kept.
}

// contentsOf returns the arguments and the outcome of run from its stored record. For an ended run, it also asks the
// run's node if the record lacks a wanted result, or a part of an error that the node still keeps. Arguments count as
// gone only if the store could be read.
func (d *Dashboard) contentsOf(ctx context.Context, run journal.Run, wantsResult bool) contents {
	record, incomplete := d.cfg.History.ReadRecord(queue.RecordID(&run))
	if record == nil {
		// Partial means that the node's report is missing, so that the record has neither result nor output.
		record = &journal.RunRecord{Partial: true}
	}
	c := contents{args: record.Args, end: runs.RecordedEnd(run, record), incomplete: incomplete}
	if record.Args == nil && incomplete == nil {
		c.noArgs = record.NoArgs || record.Partial
	}
	c.end.Result = record.Result
	// A run that is over but has no end time is known only from a backup, so its true outcome is not recorded.
	hasEnd := !record.Partial && record.Run.IsOver() && !record.Run.Ended.IsZero()
	// NoResult says that the run had a result which is missing here. Only a successful run has one.
	c.end.NoResult = record.NoResult || !hasEnd && run.State == journal.RunOK
	// The record may have only the start of a long reason. It is still cut if the recorded end has no longer version.
	isCut := len(run.Reason) > runs.MaxReason && c.end.Run.Reason == run.Reason
	// A pool that keeps arguments out of the history (NoArgs) may keep the error out, too.
	hasWholeError := hasEnd && !record.NoArgs && !isCut
	// Kept says that the node still has the run.
	needsError := run.State != journal.RunOK && run.Kept && !hasWholeError
	needsResult := wantsResult && c.end.NoResult
	if !run.IsOver() || !needsError && !needsResult {
		return c
	}
	end, err := d.attach(ctx, run, runs.View{OnlyEnd: true, NoFollow: true}, runs.Reader{})
	switch {
	case err != nil:
		c.incomplete = cmp.Or(c.incomplete, uncertain.Errorf("read the end of the run from node %v: %w", run.Node, err))
	// If the node no longer has the run, attach falls back on the record, which is of no use unless it has the end.
	case hasEnd || end.Run.Kept:
		c.end = end
	}
	return c
}

// attach passes the output of run that v selects to r, and returns the run's state at the end. It reads through the
// registrar's own node.
func (d *Dashboard) attach(ctx context.Context, run journal.Run, v runs.View, r runs.Reader) (end runs.End, err error) {
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) error {
		end, err = runs.Attacher{Node: n}.Attach(ctx, run, v, r)
		return err
	})
	return end, err
}

func (d *Dashboard) saveArguments(w http.ResponseWriter, r *http.Request, u user) error {
	return d.saveValue(w, r, u, "arguments")
}

func (d *Dashboard) saveResult(w http.ResponseWriter, r *http.Request, u user) error {
	return d.saveValue(w, r, u, "result")
}

// saveValue answers with the arguments or the result of a run, as a file. what is "arguments" or "result".
func (d *Dashboard) saveValue(w http.ResponseWriter, r *http.Request, u user, what string) error {
	run, release, err := d.beginDownload(r, u)
	if err != nil {
		return err
	}
	defer release()
	ctx, stop := context.WithTimeout(d.lifetime, readTimeout)
	defer stop()
	c := d.contentsOf(ctx, run, what == "result")
	value := c.args
	if what == "result" {
		value = stored.Reveal(c.end.Result)
	}
	switch {
	case len(value) > 0:
		setAttachment(w, &run, web.JSON, what+".json")
		_, _ = w.Write(value) // The browser is gone if it fails.
		return nil
	case c.incomplete != nil:
		// A read failed, so the value may still exist.
		return web.Problemf(http.StatusBadGateway, "unreachable", "%v", c.incomplete)
	}
	return notFound("nothing is kept as the %s of run %s", what, journal.Short(run.ID))
}

// beginDownload returns the run that r names, and reserves one of the maxDownloads slots until release is called. If
// none is free, it fails and asks the client to retry in a second.
func (d *Dashboard) beginDownload(r *http.Request, u user) (run journal.Run, release func(), err error) {
	if run, err = d.resolverFor(u).Run(r.PathValue("id")); err != nil {
		return run, nil, err
	}
	select {
	case d.downloadSlots <- struct{}{}:
		return run, func() { <-d.downloadSlots }, nil
	default:
		return run, nil, web.Problemf(http.StatusServiceUnavailable, "busy", "%d files are being saved already", maxDownloads).WithRetry(1)
	}
}

// setAttachment makes browsers save the response.
func setAttachment(w http.ResponseWriter, run *journal.Run, contentType, name string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="run-%s-%s"`, journal.Short(run.ID), name))
}
