//go:build linux

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"
)

// A historyList is a list of runs, from a gateway or a registrar.
type historyList struct {
	Runs  []historyRun
	More  bool
	Doubt string
}

// list asks m for runs, and records their states.
func (h *history) list(m historyAPI, query string) (list historyList, err error) {
	asked, source := time.Now(), fmt.Sprint(sourceList, m.name, "-", m.machine.starts.Load())
	reply := h.ask(requestTimeout, m, http.MethodGet, "/v1/runs?"+query, "")
	if reply.status != http.StatusOK {
		return list, fmt.Errorf("list at %s: %v", m.name, reply)
	}
	if err := json.Unmarshal(reply.body, &list); err != nil {
		h.Errorf("list at %s: %v: %v", m.name, reply, err)
	}
	h.see(source, asked, list.Doubt != "", list.Runs...)
	return list, nil
}

// see records what source has just said about some runs.
func (h *history) see(source string, asked time.Time, hasDoubt bool, runs ...historyRun) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range runs {
		h.sightings[r.ID] = addSighting(h.sightings[r.ID], sighting{r, source, hasDoubt, now, asked})
	}
}

// watch lists runs at m until ctx is done. Of the older runs, it asks only for those that are lost or not over, which
// is cheap and shows each run that comes back.
func (h *history) watch(ctx context.Context, m historyAPI) {
	for i := 0; ctx.Err() == nil; i++ {
		if h.isProbing.Load() {
			<-time.After(probePause)
		}
		asked := time.Now()
		list, err := h.list(m, []string{"limit=100", "limit=1000&state=queued,running,unknown,lost"}[i%2])
		if err == nil && i%2 == 1 && !list.More && m.name[0] == 'r' { // m may have a fault.
			h.followUp(m, list)
		}
		<-time.After(retryPause + min(4*time.Since(asked), time.Second)) // Lists must not take a busy machine from the work.
	}
}

// followUp asks for the end of each run that was last seen on a silent node, and that is no longer among the open ones.
func (h *history) followUp(m historyAPI, open historyList) {
	var labels []string
	h.mu.Lock()
	for id, seen := range h.sightings {
		last := seen[len(seen)-1]
		if last.isSilent() && !slices.ContainsFunc(open.Runs, func(r historyRun) bool { return r.ID == id }) {
			labels = append(labels, last.Label)
		}
	}
	h.mu.Unlock()
	for _, label := range labels {
		if _, err := h.list(m, "label="+label); err != nil {
			return
		}
	}
}

// calmTimeout is how long the healed cluster may take to end all runs and to agree on them.
const calmTimeout = 2 * time.Minute

// awaitCalm waits until all registrars and gateways list the same runs without doubt, all of them are over, and no machine
// owes the end of one. It returns the last list of each, also if that does not happen.
func (h *history) awaitCalm() map[string]historyList {
	h.Helper()
	machines := h.listers()
	for end := time.Now().Add(calmTimeout); ; <-time.After(retryPause) {
		isLate := time.Now().After(end)
		if list, err := h.list(machines[0], "active=true"); !isLate && (err != nil || len(list.Runs) > 0) {
			continue
		}
		lists := make(map[string]historyList)
		var failure error
		for _, m := range machines {
			list, err := h.list(m, "limit=10000")
			lists[m.name] = list
			if list.More {
				h.Fatalf("-history.duration %v: there are more runs than one list holds", *historyDuration)
			} else if err != nil {
				failure = err
			}
		}
		hasDoubt := slices.ContainsFunc(slices.Collect(maps.Values(lists)), func(l historyList) bool { return l.Doubt != "" })
		isCalm := failure == nil && !hasDoubt
		for _, states := range statesByRun(lists) {
			isCalm = isCalm && len(verifyLastStates(states, len(lists))) == 0
		}
		isCalm = isCalm && !h.lacksAnEnd(lists)
		if isLate && (failure != nil || hasDoubt) {
			for name, list := range lists {
				h.Errorf("%v after the last fault, %s lists %d runs, with the doubt %q; %v", calmTimeout, name, len(list.Runs), list.Doubt, failure)
			}
		}
		if isCalm || isLate {
			return lists
		}
	}
}

// lacksAnEnd reports whether a verdict stands for a job that has worked to its end, on a machine that is back.
func (h *history) lacksAnEnd(lists map[string]historyList) bool {
	h.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	cases := h.healingCases(lists, h.evidence(lists), func(*historyJob, allowance, time.Duration) {})
	return slices.ContainsFunc(cases, func(c *healingCase) bool { return c.isVerdict() && len(c.verifySuccess()) > 0 })
}

// statesByRun returns, by the id of each run, its state in each list that has it.
func statesByRun(lists map[string]historyList) map[string]map[string]string {
	states := make(map[string]map[string]string)
	for name, list := range lists {
		for _, r := range list.Runs {
			if states[r.ID] == nil {
				states[r.ID] = make(map[string]string)
			}
			states[r.ID][name] = r.State
		}
	}
	return states
}
