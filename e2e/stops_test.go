//go:build linux

package e2e_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The moments at which work is stopped.
const (
	atWaiting  = "waiting"     // Another job has the only worker.
	atStarting = "starting"    // That job ends just now.
	atRunning  = "running"     // The program runs.
	atCleanup  = "cleaning up" // An operator has canceled it, and it takes its time.
)

// The ways to stop work.
const (
	byCancel  = "cancel"
	byTimeout = "timeout"
	byClose   = "closed connection"
	byVanish  = "vanished client"
)

var (
	moments = []string{atWaiting, atStarting, atRunning, atCleanup}
	ways    = []string{byVanish, byCancel, byTimeout, byClose} // The slowest first.
)

// cellTimeout is the timeout of work that is stopped by one. On a busy machine it may come before the
// moment of its cell. The cell then checks the moment that the work has reached.
const cellTimeout = 5 * time.Second

// Each entrance keeps the three promises, whenever and however its work is stopped: the work ends, it has
// run at most once, and all reports agree on how it ended.
func TestLongStops_everyEntranceMomentAndWay(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newTable(t)
	var wg sync.WaitGroup
	for _, c := range s.cells {
		s.turns <- struct{}{}
		wg.Go(func() {
			c.endTurn = sync.OnceFunc(func() { <-s.turns })
			defer c.endTurn()
			t.Run(c.entry.name+"/"+c.moment+"/"+c.way, func(t *testing.T) {
				c.T = t
				c.play()
			})
		})
	}
	wg.Wait()
}

// A route or command that starts work has to be in the table of entrances.
func TestStops_coverEveryEntrance(t *testing.T) {
	t.Parallel()
	known := []string{ // These start no work for a client.
		"POST /v1/contexts", "POST /v1/contexts/{id}/messages", "POST /v1/runs/{id}/messages",
		"node attach", "node cancel", "node completion", "node config", "node explain", "node help", "node local",
		"node logs", "node ps", "node run", "node runs", "node top", "node version", "node wait", "node worker",
		// These only change queued runs, or queue runs again that outlast their request.
		"node batch", "node queue", "POST /v1/queue/release", "POST /v1/batches/{id}/retry",
		"POST /v1/batches/{id}/pause", "POST /v1/batches/{id}/resume", "POST /v1/batches/{id}/limit", "POST /v1/batches/{id}/size",
		"node retry", "node schedule", "POST /v1/runs/{id}/retry", "node failures", "POST /v1/failures/retry",
		"POST /v1/schedules/{name}/pause", "POST /v1/schedules/{name}/resume", "POST /v1/schedules/{name}/run",
	}
	for _, d := range entryPoints {
		known = append(known, d.route)
	}
	text, err := os.ReadFile("../internal/gateway/testdata/openapi.json")
	var api struct{ Paths map[string]map[string]any }
	if err != nil || json.Unmarshal(text, &api) != nil {
		t.Fatalf("no description of the gateway: %v", err)
	}
	var all []string
	for path, methods := range api.Paths {
		if methods["post"] != nil {
			all = append(all, "POST "+path)
		}
	}
	commands, _, _ := run(t, nil, "node", "__complete", "")
	for line := range strings.Lines(commands) {
		if name, _, ok := strings.Cut(line, "\t"); ok {
			all = append(all, "node "+name)
		}
	}
	for _, route := range all {
		if !slices.Contains(known, route) {
			t.Errorf("%s is not in entryPoints; if it starts no work, list it in this test", route)
		}
	}
	for _, d := range entryPoints {
		if d.route != "" && !slices.Contains(all, d.route) {
			t.Errorf("there is no %s", d.route)
		}
	}
}

// A cell is one entrance, one moment and one way. It has a pool of its own, with one worker.
type cell struct {
	*testing.T
	*table
	entry       entryPoint
	moment, way string
	pool, dir   string
	endTurn     func() // Lets the next cell begin.
}

func (c *cell) play() {
	if c.entry.isFunction && c.noPython != nil {
		c.Skip("needs python3: ", c.noPython)
	}
	free, clean := c.fifo("free"), c.fifo("clean")
	if c.moment != atCleanup {
		clean()
	}
	if c.moment == atWaiting || c.moment == atStarting {
		c.occupy()
	}
	begun := time.Now()
	client := c.entry.start(c)
	c.reach(client)

	stopped := time.Now()
	// On a loaded machine, the time may be up before the client has learned that its job runs. It gets no output then.
	wantOutput := c.way != byTimeout || stopped.Sub(begun) < cellTimeout/2
	var acting sync.WaitGroup
	defer acting.Wait()
	acting.Go(client.stopper(c.way))
	if c.way == byVanish || c.way == byTimeout {
		c.endTurn()
	}
	switch {
	case c.moment == atStarting && c.way == byTimeout:
		<-time.After(time.Until(begun.Add(cellTimeout)))
		free()
	case c.moment == atStarting:
		free()
	case c.moment == atCleanup && c.way == byTimeout:
		<-time.After(time.Until(begun.Add(cellTimeout + time.Second)))
		clean()
	case c.moment == atCleanup:
		<-time.After(time.Second / 2) // The second stop arrives meanwhile.
		if c.processes() == 0 {
			c.Error("the second stop has cut the cleanup short")
		}
		clean()
	}

	var told string
	if c.way == byCancel || c.way == byTimeout {
		told = client.outcome(c)
		if n := c.processes(); n > 0 && !client.leavesAtOnce(c.way) {
			c.Errorf("%d processes are left when the client is told: %s", n, told)
		}
	}
	askUntil(c.T, "the end of the work", func() bool { return c.processes() == 0 && c.isIdle() })
	c.Logf("gone after %v", time.Since(stopped).Round(time.Millisecond))
	if c.moment == atWaiting {
		free()
	}
	c.probe()
	c.check(client, told, wantOutput)
}

// reach waits for the moment of the cell.
func (c *cell) reach(client *client) {
	isOver := func() bool { return c.way == byTimeout && client.hasEnded() }
	if c.moment == atWaiting || c.moment == atStarting {
		testkit.Eventually(c.T, "a waiting job", func() bool { return c.poolState().Waiting == 1 || isOver() })
		return
	}
	testkit.Eventually(c.T, "a running job", func() bool { return c.has("running") || isOver() })
	if c.moment != atCleanup {
		return
	}
	testkit.Eventually(c.T, "a job that cleans up", func() bool {
		for _, r := range c.census().Contexts {
			if r.Actor.Name == c.pool && r.Canceller.IsZero() {
				_, _ = c.operator.CancelID(c.Context(), r.Context.String(), errFirst) // The job shows whether it has worked.
			}
		}
		return c.has("cleaning") || isOver()
	})
}

// check compares what the job has written, what the client was told, and what the cluster reports.
func (c *cell) check(client *client, told string, wantOutput bool) {
	logbook, _ := os.ReadFile(filepath.Join(c.dir, "logbook"))
	began := bytes.Count(logbook, []byte("\n"))
	if began > 1 || began > 0 && c.moment == atWaiting {
		c.Errorf("the job began %d times", began)
	}
	reasons := client.reasons[c.way]
	if c.moment == atCleanup && c.way == byTimeout {
		reasons = append(reasons, errFirst.Error())
	} else if c.moment == atCleanup {
		reasons = []string{errFirst.Error()}
	}
	if told != "" && !client.isSilent(c.way) && !containsAny(told, reasons) {
		c.Errorf("the client was told %q, want one of %q", told, reasons)
	}
	if began == 0 {
		return
	}

	x := c.explanation()
	verdict := strings.Join(x.Lines(), "\n")
	if x.Outcome == journal.OutcomeOK || !containsAny(verdict, reasons) {
		c.Errorf("node explain says\n%s\nwant one of %q", verdict, reasons)
	}
	who := x.Origin
	if who.IsZero() {
		who = x.Canceller
	}
	if !who.IsZero() {
		c.workers[c.entry.name].prints(1, fmt.Sprintf(`"context canceled".*"canceller":%q.*"context":"%s"`, who, x.ID))
	}
	if strings.Contains(told, "canceled by ") && !strings.Contains(told, "canceled by "+who.String()+":") {
		c.Errorf("the client was told %q, but node explain says\n%s", told, verdict)
	}
	if wantOutput && told != "" && c.has("running") && !client.leavesAtOnce(c.way) && !strings.Contains(told, lastWords) {
		c.Errorf("the client has not got the last output: %q", told)
	}
	if c.entry.isRun {
		c.checkRun(who, reasons)
	}
}

// checkRun checks the state of the cell's run, if that has come to exist.
func (c *cell) checkRun(who identity.ActorID, reasons []string) {
	list, err := c.operator.Internal(door.Key{}).Journal().FindRuns(c.Context(), journal.RunQuery{Limit: 1000})
	c.must(err)
	for _, r := range list.Runs {
		if r.Actor.Name != c.pool {
			continue
		}
		if !r.IsOver() || !containsAny(r.Verdict(), reasons) || r.State == journal.RunCanceled && r.Canceller.Name != who.Name {
			c.Errorf("the run is %s; want one of %q, by %v", r.Verdict(), reasons, who)
		}
	}
}

// explanation returns what node explain says of the cell's job.
func (c *cell) explanation() (x *journal.Explanation) {
	testkit.Eventually(c.T, "the end of the job in node explain", func() bool {
		var list httpapi.Happenings
		resp, err := http.Get(c.registrar.HTTP + "/v1/events?kind=context_ended&actor=" + c.pool)
		c.must(err)
		defer resp.Body.Close()
		c.must(json.NewDecoder(resp.Body).Decode(&list))
		for _, e := range list.Events {
			if e.Actor.Name == c.pool && !e.Opener && e.Peer.Name != c.operator.ID().Name {
				explained, err := c.api.Explain(c.Context(), e.Context.String())
				c.must(err)
				x = &explained.Explanation
			}
		}
		return x != nil
	})
	return x
}

// isIdle reports whether nothing waits for the cell's pool, and nothing but the test's own job runs there.
func (c *cell) isIdle() bool {
	asked := time.Now()
	all := c.censusAfter(asked)
	return c.poolOf(all).Waiting == 0 && !slices.ContainsFunc(all.Contexts, func(r httpapi.Running) bool {
		return r.Actor.Name == c.pool && r.Opener.Name != c.operator.ID().Name
	})
}

func (c *cell) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func containsAny(text string, parts []string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}
