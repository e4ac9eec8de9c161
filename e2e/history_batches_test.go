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
)

// Batches have pools of their own, with few workers, so that their runs wait.
const (
	queuedJobPath  = "/v1/actors/queued-job/run"
	queuedFuncPath = "/v1/actors/queued-func/call"
)

// batchWait is how long a client waits for the end of its batch before it begins the next one.
const batchWait = 2 * time.Second

// runBatch queues some runs as a batch. It then cancels the batch, one of its runs or nothing, and waits for a while.
func (h *history) runBatch(ctx context.Context, prefix string, random *rand.Rand) {
	batch := identity.New().String()
	var accepted []*historyJob
	for i := range 1 + random.IntN(6) {
		j := &historyJob{id: fmt.Sprintf("%s%d.", prefix, i), kind: "batch", mode: "plain", lines: oneOf(random, 0, 0, 3, 10, 20, 50), hasSharedKey: true}
		path, tries := oneOf(random, queuedJobPath, queuedFuncPath), oneOf(random, 2, 2, 3)
		if ctx.Err() == nil && h.queue(j, path, batch, tries) {
			accepted = append(accepted, j)
		}
	}
	pause, target, one := time.Duration(random.Float64()*random.Float64()*float64(3*time.Second)), random.IntN(5), random.IntN(60)
	if <-time.After(pause); len(accepted) == 0 {
		return
	}
	switch j := accepted[one%len(accepted)]; target {
	case 0, 1:
		h.cancelAccepted(batch, accepted...)
	case 2, 3:
		h.cancelAccepted(j.runIDs[0], j)
	}
	for end := time.Now().Add(batchWait); ctx.Err() == nil && time.Now().Before(end) && !h.isBatchOver(batch, accepted); {
		<-time.After(retryPause)
	}
}

// queue sends the same start of j to several gateways, and reports whether one has accepted it.
func (h *history) queue(j *historyJob, path, batch string, tries int) bool {
	h.add(j)
	for range tries {
		gateway := h.anyGateway()
		h.attempt(j, gateway, func() historyReply {
			return h.ask(requestTimeout, gateway, http.MethodPost, path, j.body(),
				"X-Tandem-Queue", "true", "X-Tandem-Batch", batch, "X-Tandem-Label", j.id, "Idempotency-Key", j.id)
		})
	}
	return len(j.runIDs) > 0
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
	via := h.withRoles("r,g")[rand.IntN(6)]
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
func (h *history) seeCancel(via *historyMachine, asked time.Time, reply historyReply) {
	var r historyRun
	if err := json.Unmarshal(reply.body, &r); err != nil {
		h.Errorf("the answer to a cancel is %v: %v", reply, err)
	}
	h.see(sourceCancel+via.name, asked, false, r)
}
