//go:build linux

package e2e_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	jobPath  = "/v1/actors/job/run"
	funcPath = "/v1/actors/func/call"

	requestTimeout = 8 * time.Second // Shorter than the longest faults, so clients give up and try again.
	requestTries   = 6
	retryPause     = 500 * time.Millisecond
)

// A historyJob is what one client has asked for, and all that it was told.
type historyJob struct {
	id    string
	kind  string // stream, call, run, queued, batch, group, bulk or long
	stop  string // how the client stops it: cancel, leave or nothing
	after time.Duration
	mode  string // plain, stubborn (ignores signals), daemon (starts one), loud (fills a slow link), long (ends with the faults) or fails
	lines int

	group    string
	replaces bool // It cancels the older runs of its group.

	hasSharedKey bool // It is a run with an Idempotency-Key, which holds at all gateways.

	mu         sync.Mutex // guards all below
	events     []string   // in words, with their times
	attempts   []historyAttempt
	received   int      // lines
	outcome    string   // as the client learned it last, or ""
	runIDs     []string // in the answers with status 202
	cancels    []cancelAnswer
	wasOmitted bool        // see runEvidence
	denials    []time.Time // when a gateway answered 404 for it while it had processes
	leftovers  []time.Time // when a cancel was acknowledged while it had processes
	anomalies  []string
	failures   []string // requests that got no answer, or not the one that a healthy cluster gives
}

// A historyAttempt is one request to start a job.
type historyAttempt struct {
	gateway string // with the number of its start
	historyReply
}

// A historyReply is the answer to a request.
type historyReply struct {
	status int    // 0: there was none
	code   string // of the problem
	body   []byte
	date   time.Time // by the clock of the server
	err    error
}

func (r historyReply) String() string {
	if r.err != nil {
		return r.err.Error()
	}
	return fmt.Sprintf("%d %.300s", r.status, strings.TrimSpace(string(r.body)))
}

// A historyRun is the part of a run that the checks need.
type historyRun struct {
	ID, State, Label, Reason string
	Ended                    time.Time
	Kept                     bool
	Node                     identity.NodeID // Zero if it has never left the queue.
	Actor                    struct{ Name string }

	Attempt  int
	Retries  int
	Attempts []historyRun // The earlier ones.
	Parent   string
	Tick     time.Time
}

// verdictReason is part of the reason of a run that the store has ended by its lease.
const verdictReason = "has not renewed the run's lease"

// isSilent reports whether r is not over, and its node does not answer. After a fault of the store, it keeps its state.
func (r *historyRun) isSilent() bool {
	return !isFinalState(r.State) && strings.Contains(r.Reason, "does not answer")
}

// isVerdict reports whether the store has ended r because its node was silent. The node may know better.
func (r *historyRun) isVerdict() bool {
	return r.State == "lost" && strings.Contains(r.Reason, verdictReason)
}

// isLeaseLoss reports whether the store or the node has ended r because of its lease.
func (r *historyRun) isLeaseLoss() bool {
	return r.State == "lost" && strings.Contains(r.Reason, "lease")
}

// A historyFrame is a line of a stream.
type historyFrame struct {
	Type, Context, Outcome string
	Value                  any
	Run                    *historyRun
}

// send sends a request. If it has succeeded, the caller must close the body; otherwise there is none.
func (h *history) send(ctx context.Context, to historyAPI, method, path, body string, headers ...string) (io.ReadCloser, historyReply) {
	req, err := http.NewRequestWithContext(ctx, method, to.url+path, strings.NewReader(body))
	if err != nil {
		return nil, historyReply{err: err}
	}
	req.Header.Set("Authorization", "Bearer "+h.token)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := h.client.Do(req)
	if err != nil {
		return nil, historyReply{err: err}
	}
	reply := historyReply{status: resp.StatusCode}
	reply.date, _ = http.ParseTime(resp.Header.Get("Date")) // Without the header, it stays zero.
	if reply.status/100 == 2 {
		return resp.Body, reply
	}
	defer resp.Body.Close()
	reply.body, reply.err = io.ReadAll(resp.Body)
	var problem struct{ Type string }
	_ = json.Unmarshal(reply.body, &problem) // Without a code, the answer promises nothing.
	reply.code = problem.Type[strings.LastIndex(problem.Type, ":")+1:]
	return nil, reply
}

// ask sends a request and reads the whole answer.
func (h *history) ask(timeout time.Duration, to historyAPI, method, path, body string, headers ...string) historyReply {
	ctx, stop := context.WithTimeout(h.Context(), timeout)
	defer stop()
	answer, reply := h.send(ctx, to, method, path, body, headers...)
	if answer != nil {
		defer answer.Close()
		if reply.body, reply.err = io.ReadAll(answer); reply.err != nil {
			reply.status = 0
		}
	}
	return reply
}

// update changes a job, and records that as an event.
func (h *history) update(j *historyJob, event string, change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events = append(j.events, h.clock(time.Now())+" "+event)
	if change != nil {
		change()
	}
}

func (h *history) anomaly(j *historyJob, what string) {
	h.update(j, "ANOMALY: "+what, func() { j.anomalies = append(j.anomalies, what) })
}

func (h *history) anyGateway() historyAPI { return anyOf(h.gateways()) }

func anyOf(apis []historyAPI) historyAPI { return apis[rand.IntN(len(apis))] }

// runJob plans a job and does what its client would do.
func (h *history) runJob(_ context.Context, id string, random *rand.Rand) {
	j := &historyJob{
		id: id, kind: oneOf(random, "stream", "stream", "call", "run", "run", "queued"), stop: oneOf(random, "", "", "", "cancel", "cancel", "leave"),
		after: time.Duration(random.Int64N(int64(1500 * time.Millisecond))),
		mode:  oneOf(random, "plain", "plain", "stubborn", "daemon", "fails"), lines: oneOf(random, 2, 5, 10, 20, 40, 60),
	}
	gateway := oneOf(random, h.gateways()...)
	switch {
	case j.kind == "call":
		j.stop, j.mode = "", "plain"
	case j.kind == "queued" && j.stop == "leave":
		j.stop = ""
	case j.stop == "leave":
		j.lines = 6000 // If it is not canceled, it is still there at the end.
	}
	h.add(j)
	switch {
	case j.kind == "call":
		if h.startWithKey(j, gateway, false, funcPath).status == http.StatusOK {
			j.outcome = "ok"
		}
	case j.kind == "stream" || j.stop == "leave":
		h.stream(j, gateway)
	default:
		h.detach(j, gateway)
	}
	if j.outcome == "" {
		<-time.After(retryPause)
	}
}

func (h *history) add(j *historyJob) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.jobs = append(h.jobs, j)
}

func (j *historyJob) body() string {
	return fmt.Sprintf(`{"args": [%q, "%d", %q, %q]}`, j.id, j.lines, j.mode, j.group)
}

func (j *historyJob) isRun() bool { return j.kind == "run" || j.isQueued() }

func (j *historyJob) isQueued() bool {
	return slices.Contains([]string{"queued", "batch", "group", "bulk", "long"}, j.kind)
}

// startsOnce reports whether the requests so far cannot have started the job twice.
func (j *historyJob) startsOnce() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.hasSharedKey || len(j.attempts) == 1
}

// noteFailure records a reply that is neither a success nor a problem with one of the expected codes. j.mu is held.
func (j *historyJob) noteFailure(request string, reply historyReply, expected ...string) {
	if reply.status/100 != 2 && !slices.Contains(expected, reply.code) {
		j.failures = append(j.failures, fmt.Sprintf("a request to %s has failed: %v", request, reply))
	}
}

// attempt sends one request to start a job, and records it.
func (h *history) attempt(j *historyJob, gateway historyAPI, send func() historyReply) historyReply {
	before := gateway.machine.starts.Load()
	reply := send()
	name := fmt.Sprint(gateway.name, "-", before)
	if after := gateway.machine.starts.Load(); after != before { // Either process may have got the request.
		name += fmt.Sprint(" or ", after)
	}
	h.update(j, fmt.Sprintf("start at %s: %v", name, reply), func() {
		j.noteFailure("start", reply)
		if !errors.Is(reply.err, syscall.ECONNREFUSED) {
			j.attempts = append(j.attempts, historyAttempt{name, reply})
		}
		if r := new(historyRun); reply.status == http.StatusAccepted && json.Unmarshal(reply.body, r) == nil {
			j.runIDs = append(j.runIDs, r.ID)
		}
	})
	return reply
}

// startWithKey repeats a request with an Idempotency-Key until it has a result. If isBalanced is set, each
// attempt may go to another gateway, as behind a load balancer.
func (h *history) startWithKey(j *historyJob, gateway historyAPI, isBalanced bool, path string, headers ...string) (reply historyReply) {
	headers = append(headers, "Idempotency-Key", j.id)
	for range requestTries {
		reply = h.attempt(j, gateway, func() historyReply {
			return h.ask(requestTimeout, gateway, http.MethodPost, path, j.body(), headers...)
		})
		if reply.status/100 == 2 {
			break
		}
		<-time.After(retryPause)
		if isBalanced {
			gateway = h.anyGateway()
		}
	}
	return reply
}

// stream runs a job that ends with its client: at once, or as a run that may be unattended for a second.
func (h *history) stream(j *historyJob, gateway historyAPI) {
	var stopper sync.WaitGroup
	defer stopper.Wait()
	ctx, leave := context.WithTimeout(h.Context(), 2*stepTimeout)
	defer leave()
	var headers []string
	if j.kind == "run" {
		headers = []string{"X-Tandem-Unattended", "1s", "X-Tandem-Label", j.id}
	}
	var frames io.ReadCloser
	h.attempt(j, gateway, func() (reply historyReply) {
		frames, reply = h.send(ctx, gateway, http.MethodPost, jobPath, j.body(), headers...)
		return reply
	})
	if frames == nil {
		return
	}
	h.read(j, frames, func(id string) {
		stopper.Go(func() {
			<-time.After(j.after)
			switch j.stop {
			case "cancel":
				h.cancel(j, "/v1/contexts/"+id)
			case "leave":
				h.update(j, "leave", nil)
				leave()
			}
		})
	})
}

// detach starts a run with a key, repeats that at another gateway as if the answer were lost, and reads the run through
// any gateways until it has ended.
func (h *history) detach(j *historyJob, gateway historyAPI) {
	j.hasSharedKey = true
	headers := []string{"Prefer", "respond-async", "X-Tandem-Queue", fmt.Sprint(j.kind == "queued"), "X-Tandem-Label", j.id}
	if j.kind == "queued" { // Only tasks may be repeated.
		headers = append(headers, "X-Tandem-At-Most-Once", "true")
	}
	reply := h.startWithKey(j, gateway, true, jobPath, headers...)
	var r historyRun
	if reply.status != http.StatusAccepted || json.Unmarshal(reply.body, &r) != nil {
		return
	}
	var stopper sync.WaitGroup
	defer stopper.Wait()
	if j.stop == "cancel" {
		stopper.Go(func() {
			<-time.After(j.after)
			for try := 0; try < requestTries && !h.cancel(j, "/v1/runs/"+r.ID); try++ {
				<-time.After(retryPause)
			}
		})
	}
	h.startWithKey(j, h.anyGateway(), true, jobPath, headers...)
	for failures := 0; failures < requestTries; <-time.After(retryPause) {
		ctx, leave := context.WithTimeout(h.Context(), retryPause+rand.N(requestTimeout))
		via, before := h.anyGateway(), j.received
		frames, reply := h.send(ctx, via, http.MethodGet, fmt.Sprintf("/v1/runs/%s/events?after=%d", r.ID, before), "")
		h.update(j, fmt.Sprintf("attach at %s: %v", via.name, reply), func() {
			if ctx.Err() == nil { // Otherwise the client has left as planned.
				j.noteFailure("attach", reply)
			}
		})
		if frames != nil {
			h.read(j, frames, func(string) {})
		}
		leave()
		h.noteDenial(j, reply)
		if isFinalState(j.outcome) {
			return
		}
		if j.received == before {
			failures++
		}
	}
}

// cancel cancels a context or a run through any gateway, and reports whether that was acknowledged.
func (h *history) cancel(j *historyJob, path string) bool {
	via, asked := h.anyGateway(), time.Now()
	reply := h.ask(requestTimeout, via, http.MethodDelete, path, "")
	answered, left := time.Now(), h.processes(j.id)
	h.update(j, fmt.Sprintf("cancel at %s, with %d processes afterwards: %v", via.name, left, reply), func() {
		j.noteFailure("cancel", reply, "context-not-found") // The work may have ended just before.
		if j.hasSharedKey {
			j.cancels = append(j.cancels, cancelAnswer{answered, reply.status})
		}
	})
	h.noteDenial(j, reply)
	if reply.status != http.StatusOK {
		return false
	}
	if left > 0 && j.startsOnce() { // Otherwise, they may belong to another start.
		h.update(j, "the cancel has left processes", func() { j.leftovers = append(j.leftovers, answered) })
	}
	if j.hasSharedKey {
		h.seeCancel(via, asked, reply)
	}
	return true
}

// noteDenial records a reply which says that a job with processes does not exist.
func (h *history) noteDenial(j *historyJob, reply historyReply) {
	now := time.Now()
	if reply.status == http.StatusNotFound && h.processes(j.id) > 0 {
		h.update(j, "404 while it has processes", func() { j.denials = append(j.denials, now) })
	}
}

// read reads and closes a stream. It calls started with the id of the work.
func (h *history) read(j *historyJob, frames io.ReadCloser, started func(id string)) {
	defer frames.Close()
	for lines := bufio.NewScanner(frames); lines.Scan(); {
		var f historyFrame
		if json.Unmarshal(lines.Bytes(), &f) != nil {
			continue // A heartbeat, or the connection has ended within the line.
		}
		switch f.Type {
		case "started":
			started(f.Context)
		case "value", "gap":
			if j.received++; f.Value != fmt.Sprint(j.id, " ", j.received) {
				h.anomaly(j, fmt.Sprintf("line %d of the output is %s", j.received, lines.Bytes()))
			}
		case "end":
			h.update(j, lines.Text(), nil)
			h.ended(j, f)
		}
	}
}

// ended handles the last frame of a stream.
func (h *history) ended(j *historyJob, f historyFrame) {
	switch {
	case f.Run != nil:
		h.update(j, "the run is "+f.Run.State, func() { j.outcome = f.Run.State })
		h.see(sourceStream, time.Time{}, false, *f.Run) // It may have been on its way for any time.
	case j.isRun(): // Only the connection has ended.
		return
	default:
		j.outcome = f.Outcome
	}
	if j.outcome != "ok" {
		return
	}
	if j.received != j.lines && (f.Run == nil || f.Run.Kept) {
		h.anomaly(j, fmt.Sprintf("the outcome is ok after %d of %d lines", j.received, j.lines))
	}
	if j.startsOnce() && h.processes(j.id) > 0 {
		h.anomaly(j, "a process outlived the outcome ok")
	}
}
