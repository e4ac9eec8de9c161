package api

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// RespondAsync is the preference (RFC 7240) of a client that does not wait for the work.
const RespondAsync = "respond-async"

// Headers are the headers that make work a run, and describe it.
type Headers struct {
	Unattended string `header:"X-Tandem-Unattended" doc:"Makes the work a run, which goes on for so long while nobody is attached: like 30s, or forever. The answer is a stream."`
	Queue      string `header:"X-Tandem-Queue" doc:"true makes the work a run that waits for a worker in the state queued. The answer is 202, at once. The timeout counts from the begin of the work."`
	Label      string `header:"X-Tandem-Label" doc:"A text by which to find the run: up to 255 bytes of UTF-8, percent-encoded."`
	Batch      string `header:"X-Tandem-Batch" doc:"A UUID that the client chooses. Runs that share it can be listed and canceled together."`
	Repeats    string `header:"X-Tandem-Repeats" doc:"The whole id of an earlier run of the same batch and owner, whose job this run does again. tandem wait then ignores a failure of that run."`
	Run        string `query:"run" doc:"The id that the run is to have: a UUID of version 7 from the last hour. Other versions count as X-Tandem-Run. The same request with the same id starts nothing more and gets that run, so it can be repeated after any failure."`
	Fresh      bool   `query:"fresh" doc:"The id in run was made just now, and has never been sent. Runs are ordered by their ids, so the gateway refuses it if its clock differs by more than two seconds."`
	LostAfter  string `query:"lost_after" doc:"The lease of the run: from 10s to 6d, or never. If no registrar confirms its node for so long, its job is killed, and then the run is lost. The default is that of its function or machine, or else 15m if the run may start again after a crash, is in a group, or is queued for an entity."`
	Call       bool   `query:"call" doc:"The work waits in the queue as a run, but ends with its client and its parent, like any call. The answer is the stream of that run."`
	Tied       bool   `query:"tied" doc:"The client follows the queued run, and cancels it when it stops waiting. Like a call, the run is repeated only on request."`
	OrderHeaders
	PlanHeaders
}

// A Mode is what a request says about its run.
type Mode struct {
	job.Spec // Without the work itself. Unattended is zero unless that is a run.

	Async           bool // The client wants the id of the run, not its output.
	Queue           bool
	EndsWithRequest bool          // The run is queued, but the gateway cancels it when its client leaves.
	Run             identity.UUID // The id that the client has chosen, or zero.
	IsUsersID       bool          // Run is from the header, so it may be old, and a job may choose it.
}

// callUnattended is how long the run of a call goes on if its gateway could not cancel it.
//
// Limit (gateway): Time for which a queued call outlasts a gateway that has crashed: {}. Its run is then canceled.
const callUnattended = time.Minute

// hintEncode is the hint for a text in a header that cannot be read.
const hintEncode = "percent-encode it as UTF-8: %25 for %"

// hintRun is the hint for an option that only a run can have.
const hintRun = "add X-Tandem-Queue: true, Prefer: respond-async or X-Tandem-Unattended"

// Mode reads h, and the header Prefer in all. isJSON says whether the body is JSON, as the argument of a run must be.
func (h *Headers) Mode(all http.Header, isJSON bool) (m Mode, err error) {
	h.promoteRun()
	if m, err = h.queueMode(all); err != nil {
		return m, err
	}
	_, async := web.Preference(all.Values(web.HeaderPrefer), RespondAsync)
	switch {
	case h.Call && (async || h.Unattended != ""):
		return m, web.Problemf(http.StatusBadRequest, "invalid", "a call ends with its client").WithHint("leave out call=true, or respond-async and X-Tandem-Unattended")
	case h.Call:
		m.Unattended = callUnattended
	case h.Unattended != "":
		if m.Unattended, err = runs.ParseUnattended(h.Unattended); err != nil {
			return m, web.Problemf(http.StatusBadRequest, "unattended", "X-Tandem-Unattended: %.40q: %v", h.Unattended, err)
		}
	case m.Queue, async && isJSON: // A preference may be ignored.
		m.Unattended = runs.Forever
	}
	switch {
	case m.Unattended > 0 && !isJSON:
		return m, web.Problemf(http.StatusUnsupportedMediaType, "unattended", "the argument of a run must be JSON").WithHint("send JSON, or leave out the headers that make the work a run, such as X-Tandem-Queue")
	case m.Unattended == 0 && m.Queue:
		return m, web.Problemf(http.StatusBadRequest, "unattended", "with X-Tandem-Unattended: 0, a queued run would end at once").WithHint("leave out one of the two headers")
	case m.Unattended == 0 && h.Label+h.Batch != "":
		return m, web.Problemf(http.StatusBadRequest, "invalid", "only a run can have a label or a batch").WithHint(hintRun)
	case h.Repeats != "" && h.Batch == "":
		return m, web.Problemf(http.StatusBadRequest, "invalid", "only a run of a batch can repeat another").WithHint("add X-Tandem-Batch with the batch of the earlier run")
	}
	outlivesClient := m.Unattended > 0 && !h.Call
	if m.Async = outlivesClient && (async || m.Queue); m.Async {
		all.Del(web.HeaderPrefer) // With respond-async, wait limits the time to the answer (RFC 7240), not the run.
	}
	if m.Label, err = url.PathUnescape(h.Label); err == nil {
		err = runopt.CheckLine("label", m.Label)
	}
	if err != nil {
		return m, web.Problemf(http.StatusBadRequest, "invalid", "X-Tandem-Label: %v", err).WithHint(hintEncode)
	}
	if m.Batch, err = parseID("X-Tandem-Batch", h.Batch); err == nil {
		m.Repeats, err = parseID("X-Tandem-Repeats", h.Repeats)
	}
	if err != nil {
		return m, err
	}
	if m.Run, err = h.parseRun(m.Unattended > 0); err != nil {
		return m, err
	}
	if err := h.parseLostAfter(&m); err != nil {
		return m, err
	}
	return m, m.check()
}

// queueMode reads the headers that make work wait in the queue.
func (h *Headers) queueMode(all http.Header) (m Mode, err error) {
	if err := h.parse(all, &m.Spec); err != nil {
		return m, err
	}
	hasPlan, err := h.parsePlan(all, &m.Options)
	if err != nil {
		return m, err
	}
	if m.Queue, err = parseBool("X-Tandem-Queue", h.Queue); err != nil {
		return m, err
	}
	isImplied := h.needsQueue() || hasPlan || h.Call
	if isImplied && !m.Queue && h.Queue != "" {
		return m, web.Problemf(http.StatusBadRequest, "invalid", "only a queued run can have a priority, a group or a limit, or options such as retries and a delay").
			WithHint("leave out X-Tandem-Queue: false")
	}
	m.Queue = m.Queue || isImplied
	m.EndsWithRequest, m.IsCall = h.Call, h.Call || h.Tied
	m.IsUsersID = h.ID != ""
	return m, nil
}

// ParamLostAfter is the name of the query parameter [Headers.LostAfter].
const ParamLostAfter = "lost_after"

// parseLostAfter sets the lease that h asks for. It refuses a lease for work that is no run.
func (h *Headers) parseLostAfter(m *Mode) error {
	if h.LostAfter == "" {
		return nil
	}
	if err := m.Set("lost-after", runopt.WithUnit("lost-after", h.LostAfter)); err != nil {
		return inHeader(ParamLostAfter, h.LostAfter, err)
	}
	if m.Unattended == 0 {
		return web.Problemf(http.StatusBadRequest, "invalid", "only a run can have %s", ParamLostAfter).WithHint(hintRun)
	}
	return nil
}

// AddTo writes the options of m to the hash of a request to actor, whose argument has that format. Stores keep such
// hashes, so the text for a request must never change.
func (m *Mode) AddTo(hash io.Writer, actor, format string) {
	s, isForEntity := m.Spec, actorname.IsEntity(actor)
	s.Options = m.Spelled(isForEntity)
	isPlainRunOfGo := m.Queue && !s.NeedsQueue() && tagged.IsFromGo(format)
	if isPlainRunOfGo && isForEntity {
		s.Retries = new(0)
	}
	hasOrder := s.Priority != 0 || s.Group != "" || s.Replace
	if hasOrder || s.AtOnce != 0 {
		_, _ = fmt.Fprintf(hash, "order %d %q %t %d ", s.Priority, s.Group, s.Replace, s.AtOnce) // A write to a hash never fails.
	}
	addPlanTo(hash, &s)
	if m.EndsWithRequest {
		_, _ = io.WriteString(hash, "call ") // A write to a hash never fails.
	}
	if s.LostAfter != 0 {
		_, _ = fmt.Fprintf(hash, "lost after %d ", s.LostAfter) // A write to a hash never fails.
	}
}

// parseBool returns the value of the header of that name, or false if text is empty.
func parseBool(name, text string) (bool, error) {
	is, err := strconv.ParseBool(cmp.Or(text, "false"))
	if err != nil {
		return false, web.Problemf(http.StatusBadRequest, "invalid", "%s: %.40q is neither true nor false", name, text)
	}
	return is, nil
}

// parseID returns the UUID in the header or parameter of that name, or zero if text is empty.
func parseID(name, text string) (id identity.UUID, err error) {
	if text != "" && (id.UnmarshalText([]byte(text)) != nil || id == identity.UUID{}) {
		return id, web.Problemf(http.StatusBadRequest, "invalid", "%s: %.40q is not a UUID, or has only zeros", name, text)
	}
	return id, nil
}

// CancelStarted cancels a run that a request has just started. It logs a failure, because the client cannot be told.
func CancelStarted(ctx context.Context, n *cluster.Node, run journal.Run, cause error, log *slog.Logger) journal.Run {
	run, err := runs.Client{Node: n}.CancelStarted(ctx, run, cause)
	if err != nil {
		logNotCanceled(log, &run, err)
	}
	return run
}

// CancelAllStarted is [CancelStarted] for the runs of one request.
func CancelAllStarted(ctx context.Context, n *cluster.Node, all []*journal.Run, cause error, log *slog.Logger) {
	runs.Client{Node: n}.CancelAllStarted(ctx, all, cause, func(run *journal.Run, err error) { logNotCanceled(log, run, err) })
}

func logNotCanceled(log *slog.Logger, run *journal.Run, err error) {
	// Log: A client canceled its request just as that started a run, and the run's node did not answer. Cancel the
	// run by its id.
	log.Warn("run not canceled", slog.String("run", run.ID.String()), slog.String("error", err.Error()))
}
