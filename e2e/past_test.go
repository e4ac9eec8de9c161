//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// exchange sends a request with an optional body, and decodes a successful answer into each of answers. A POST starts a
// run.
func exchange(ctx context.Context, method, url, body string, answers ...any) error {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Prefer", "respond-async")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %d %s", method, url, resp.StatusCode, text)
	}
	for i := 0; i < len(answers) && err == nil; i++ {
		err = json.Unmarshal(text, answers[i])
	}
	return err
}

// A pastCluster has three registrars with state directories, and one node with a gateway.
type pastCluster struct {
	*testing.T
	dir        string
	registrars [3]*registrar
	node       *program
	url        string // Of the node's gateway.
}

func (c *pastCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// start starts all processes, or starts them again.
func (c *pastCluster) start() {
	for i, old := range c.registrars {
		name := fmt.Sprint("r", i)
		args := []string{"--name", name, "--state-dir", filepath.Join(c.dir, name)}
		if i > 0 {
			args = append(args, "--join", c.registrars[0].Gossip)
		}
		if old != nil {
			c.registrars[i] = old.again(args...)
			continue
		}
		c.registrars[i] = serve(c.T, append(args, "--http", testkit.FreeAddr(c.T), "--nats-listen", testkit.FreeAddr(c.T), "--gossip", testkit.FreeAddr(c.T))...)
	}
	for _, r := range c.registrars {
		testkit.Eventually(c.T, "readiness of a registrar", r.isReady)
	}
	pools := filepath.Join(c.dir, "pools.yaml")
	c.check(os.WriteFile(pools, []byte("pools: {sh: {command: [sh, -c], protocol: lines, workers: 2}}"), 0o600))
	c.node = start(c.T, nil, "node", "run", "--name", "work", "--join", c.registrars[0].NATS, "--http", anyPort, "--actor", "echo", "--config", pools,
		"--state-dir", filepath.Join(c.dir, "work"))
	c.url = c.node.prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(c.T, "a ready gateway", func() bool { return isReady(c.url) })
}

// sleeper starts a run that goes on, and returns its id.
func (c *pastCluster) sleeper() string {
	var run journal.Run
	c.check(exchange(soon(c.T), "POST", c.url+"/v1/actors/sh/run", `{"args": ["exec sleep 1000"]}`, &run))
	return run.ID.String()
}

// writes starts short runs until stop is called. ended returns the ids of those that have ended, in order.
func (c *pastCluster) writes(arg string) (ended func() []string, stop func()) {
	var mu sync.Mutex // Guards ids.
	var ids []string
	var writing sync.WaitGroup
	ctx, cancel := context.WithCancel(c.Context())
	writing.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			var run journal.Run
			if exchange(ctx, "POST", c.url+"/v1/actors/echo/echo", arg, &run) == nil && exchange(ctx, "GET", c.url+"/v1/runs/"+run.ID.String()+"?wait=10s", "", &run) == nil && run.IsOver() {
				mu.Lock()
				ids = append(ids, run.ID.String())
				mu.Unlock()
			}
		}
	})
	stop = func() { cancel(); writing.Wait() }
	c.Cleanup(stop)
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(ids)
	}, stop
}

// agreedRuns waits until all registrars list the same runs without doubt, and returns these by their ids.
func (c *pastCluster) agreedRuns() map[string]journal.Run {
	var list journal.RunList
	testkit.Retry(c.T, func() error {
		var first json.RawMessage
		for i, r := range c.registrars {
			var raw struct{ Runs json.RawMessage }
			list = journal.RunList{}
			if err := exchange(soon(c.T), "GET", r.HTTP+"/v1/runs?limit=10000", "", &list, &raw); err != nil {
				return err
			}
			if i == 0 {
				first = raw.Runs
			}
			if list.Doubt != "" || !slices.Equal(first, raw.Runs) {
				return fmt.Errorf("r%d lists %d runs with the doubt %q, or other ones than r0", i, len(list.Runs), list.Doubt)
			}
		}
		return nil
	})
	runs := make(map[string]journal.Run)
	for _, r := range list.Runs {
		runs[r.ID.String()] = r
	}
	return runs
}

// All registrars are killed while they write, and the node with them, so that only their files can know what happened.
// Two of them begin with the state directories of the earlier releases.
func TestLongPast_outlastsAKillOfEverything(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := &pastCluster{T: t, dir: t.TempDir()}
	c.check(os.CopyFS(filepath.Join(c.dir, "r0"), os.DirFS("testdata/state/378cc9f")))
	c.check(os.CopyFS(filepath.Join(c.dir, "r1"), os.DirFS("testdata/state/4dcccd8")))
	c.start()
	canceled, lost := c.sleeper(), c.sleeper()
	c.check(exchange(soon(t), "DELETE", c.url+"/v1/runs/"+canceled+"?reason=mistake", ""))

	const private = `"only-for-its-owner"`
	ended, stop := c.writes(private)
	testkit.Eventually(t, "the first runs", func() bool { return len(ended()) >= 50 })
	old, since := ended(), time.Now()
	// The count gives a busy machine more than the two seconds.
	testkit.Eventually(t, "later runs", func() bool { return time.Since(since) >= 2*time.Second && len(ended()) >= len(old)+200 })
	var events json.RawMessage
	c.check(exchange(soon(t), "GET", c.registrars[0].HTTP+"/v1/events", "", &events))
	all := []*program{c.registrars[0].program, c.registrars[1].program, c.registrars[2].program, c.node}
	for _, p := range all {
		p.signal(syscall.SIGKILL)
	}
	stop()
	public := string(events)
	for _, p := range all {
		p.wait()
		public += strings.Join(p.printed(), "\n")
	}
	if strings.Contains(public, private[1:10]) {
		t.Error("an event or a log has the argument of a run")
	}

	c.start()
	runs := c.agreedRuns()
	t.Logf("%d runs had ended, %d of them two seconds before the kill; the registrars list %d", len(ended()), len(old), len(runs))
	for _, id := range old {
		var got struct{ Arguments, Result json.RawMessage }
		c.check(exchange(soon(t), "GET", c.url+"/v1/runs/"+id, "", &got))
		if runs[id].State != journal.RunOK || string(got.Arguments) != private || string(got.Result) != private {
			t.Fatalf("run %s is listed as %+v, with the argument %s and the result %s", id, runs[id], got.Arguments, got.Result)
		}
	}
	testkit.Eventually(t, "the loss of the run that was going on", func() bool { return c.agreedRuns()[lost].State == journal.RunLost })
	for i, r := range c.registrars {
		var x journal.Explanation
		c.check(exchange(soon(t), "GET", r.HTTP+"/v1/explain/"+canceled[len(canceled)-8:], "", &x))
		if x.Outcome != journal.RunCanceled || x.Reason != "mistake" || x.Canceller.IsZero() || len(x.Path) == 0 {
			t.Errorf("r%d explains %+v", i, x)
		}
	}
}
