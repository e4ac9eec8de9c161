//go:build linux

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	delay "github.com/tandem-actors/tandem/internal/base/sleep"
)

// Batches have pools of their own, with few workers, so that their runs wait.
const (
	queuedJobPath  = "/v1/actors/queued-job/run"
	queuedFuncPath = "/v1/actors/queued-func/call"
	bulkPath       = "/v1/actors/bulk/run"
	longPath       = "/v1/actors/long/run"
)

// batchWait is how long a client waits for the end of its batch before it begins the next one.
const batchWait = 2 * time.Second

// runBatch queues some runs as a batch. It then cancels the batch, one of its runs or nothing, and waits for a while.
func (h *history) runBatch(ctx context.Context, prefix string, random *rand.Rand) {
	batch := identity.New().String()
	var all, accepted []*historyJob
	for i := range 1 + random.IntN(6) {
		j := &historyJob{id: fmt.Sprintf("%s%d.", prefix, i), kind: "batch", mode: "loud", lines: oneOf(random, 0, 0, 3, 10, 20, 50), hasSharedKey: true}
		path, tries := oneOf(random, queuedJobPath, queuedFuncPath), oneOf(random, 2, 2, 3)
		all = append(all, j)
		if ctx.Err() == nil && h.queue(j, path, tries, "X-Tandem-Batch", batch) {
			accepted = append(accepted, j)
		}
	}
	pause := time.Duration(random.Float64() * random.Float64() * float64(3*time.Second))
	target := random.IntN(5)
	one := random.IntN(60)
	<-time.After(pause)
	if len(accepted) == 0 {
		return
	}
	j := accepted[one%len(accepted)]
	switch target {
	case 0, 1:
		h.cancelBatch(batch, all)
	case 2, 3:
		h.cancelAccepted(j.runIDs[0], j)
	}
	for end := time.Now().Add(batchWait); ctx.Err() == nil && time.Now().Before(end) && !h.isBatchOver(batch, accepted); {
		<-time.After(retryPause)
	}
}

// queue sends the same start of j to several gateways, and reports whether one has accepted it.
func (h *history) queue(j *historyJob, path string, tries int, headers ...string) bool {
	h.add(j)
	for range tries {
		h.queueAt(j, h.anyGateway(), path, append(headers, "Idempotency-Key", j.id)...)
	}
	return len(j.runIDs) > 0
}

// queueAt sends one start of j, and reports whether it was accepted. Only tasks may be repeated.
func (h *history) queueAt(j *historyJob, gateway historyAPI, path string, headers ...string) bool {
	headers = slices.Concat(headers, []string{"X-Tandem-Queue", "true", "X-Tandem-At-Most-Once", "true", "X-Tandem-Label", j.id})
	reply := h.attempt(j, gateway, func() historyReply {
		return h.ask(requestTimeout, gateway, http.MethodPost, path, j.body(), headers...)
	})
	return reply.status == http.StatusAccepted
}

// runInGroup queues a run of a group, which may replace the older ones.
func (h *history) runInGroup(_ context.Context, id string, random *rand.Rand) {
	j := &historyJob{
		id: id, kind: "group", mode: oneOf(random, "plain", "plain", "stubborn", "fails"), lines: oneOf(random, 0, 3, 10, 20),
		group: oneOf(random, "red", "green", "blue"), replaces: random.IntN(3) == 0, hasSharedKey: true,
	}
	path, pause := oneOf(random, jobPath, bulkPath), time.Duration(random.Int64N(int64(time.Second)))
	h.queue(j, path, 1, "X-Tandem-Group", j.group, "X-Tandem-Replace", fmt.Sprint(j.replaces))
	<-time.After(retryPause/2 + pause)
}

// runLong queues a run for each worker that outlasts every fault and lease. So each fault of a worker hits a run.
func (h *history) runLong(ctx context.Context, prefix string, _ *rand.Rand) {
	for i := range h.withRoles("w") {
		if ctx.Err() == nil {
			h.queue(&historyJob{id: fmt.Sprintf("%s%d.", prefix, i), kind: "long", mode: "long", lines: 400, hasSharedKey: true}, longPath, 1)
		}
	}
	_ = delay.For(ctx, 8*time.Second) // The caller checks ctx.
}

// maxBulk is the size of the largest batch of runBulk.
const maxBulk = 40

// runBulk queues a batch of short runs without keys, and does not wait for them. It may cancel the batch or one run. The
// clients that call it spread their runs over the time of the random faults.
func (h *history) runBulk(ctx context.Context, prefix string, random *rand.Rand) {
	notDue := int64(float64(*historyRuns) * max(0, 1-time.Since(h.bulkBegan).Seconds()/historyDuration.Seconds()))
	<-time.After(rand.N(retryPause))
	if h.bulkLeft.Load() <= notDue {
		return
	}
	batch, gateway := identity.New().String(), oneOf(random, h.gateways()...)
	atOnce, target := oneOf(random, "0", "0", "3"), random.IntN(8)
	var all []*historyJob
	for i := range 1 + random.IntN(min(maxBulk, 1+*historyRuns/10)) {
		j := &historyJob{id: fmt.Sprintf("%s%d.", prefix, i), kind: "bulk", mode: "loud", lines: oneOf(random, 0, 0, 0, 1)}
		priority := oneOf(random, "-1", "0", "0", "1")
		h.add(j)
		all = append(all, j)
		if !h.queueAt(j, gateway, bulkPath, "X-Tandem-Batch", batch, "X-Tandem-Priority", priority, "X-Tandem-At-Once", atOnce) {
			break
		}
		if h.bulkLeft.Add(-1) <= 0 || ctx.Err() != nil {
			break
		}
	}
	switch last := all[len(all)-1]; {
	case target == 0 && len(all[0].runIDs) > 0:
		h.cancelBatch(batch, all)
	case target == 1 && len(last.runIDs) > 0:
		h.cancelAccepted(last.runIDs[0], last)
	}
}

// cancelBatch cancels the batch of these jobs. That promises nothing for a job whose start has had no answer.
func (h *history) cancelBatch(batch string, jobs []*historyJob) {
	var accepted []*historyJob
	for _, j := range jobs {
		j.stop = "cancel"
		if len(j.runIDs) > 0 {
			accepted = append(accepted, j)
		}
	}
	h.cancelAccepted(batch, accepted...)
}

// cancelAccepted cancels the run or the batch with that id, which has these jobs. It tries twice at most, so that some
// cancels stay unacknowledged.
func (h *history) cancelAccepted(id string, jobs ...*historyJob) {
	for range 2 {
		via, asked := h.anyGateway(), time.Now()
		reply := h.ask(requestTimeout, via, http.MethodDelete, "/v1/runs/"+id, "")
		answered := time.Now()
		for _, j := range jobs {
			h.update(j, fmt.Sprintf("cancel of %s at %s, asked at %s: %v", id, via.name, h.clock(asked), reply), func() {
				j.stop = "cancel"
				j.noteFailure("cancel", reply)
				j.cancels = append(j.cancels, cancelAnswer{answered, reply.status})
			})
		}
		if reply.status == http.StatusOK {
			h.seeCancel(via, asked, reply)
			return
		}
		<-time.After(retryPause)
	}
}

// isBatchOver lists a batch, as node wait does, and reports whether its runs have ended.
func (h *history) isBatchOver(batch string, accepted []*historyJob) bool {
	via := anyOf(h.listers())
	list, err := h.list(via, "batch="+batch)
	if err != nil || list.Doubt != "" {
		return false
	}
	for _, j := range accepted {
		if !slices.ContainsFunc(list.Runs, func(r historyRun) bool { return r.Label == j.id }) {
			h.update(j, "missing in the list of its batch at "+via.name, func() { j.wasOmitted = true })
		}
	}
	return !slices.ContainsFunc(list.Runs, func(r historyRun) bool { return !isFinalState(r.State) })
}

// seeCancel records the run in the answer to a cancel that has succeeded.
func (h *history) seeCancel(via historyAPI, asked time.Time, reply historyReply) {
	var r historyRun
	if err := json.Unmarshal(reply.body, &r); err != nil {
		h.Errorf("the answer to a cancel is %v: %v", reply, err)
	}
	h.see(sourceCancel+via.name, asked, false, r)
}
