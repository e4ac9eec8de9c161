//go:build linux

package e2e_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

var figures = flag.Bool("figures", false, "run the measurements that take minutes")

// What looks at the registrar while it is measured.
const (
	manyActors = 10_000
	dashboards = 10
	measured   = 20 * time.Second
	cancels    = 50
	spread     = 300 * time.Millisecond // Between them.
)

// The figures of the dashboard, with -figures -v. Times depend on the machine, so
// nothing is asserted.
func TestFigures_dashboard(t *testing.T) {
	if !*figures {
		t.Skip("no -figures")
	}
	r := serve(t)
	nodes := make([]*cluster.Node, 4)
	for i := range nodes {
		nodes[i] = r.join(fmt.Sprintf("node-%d", i))
		for k := range manyActors / len(nodes) {
			if _, err := nodes[i].Spawn(t.Context(), fmt.Sprintf("actor-%d", k)); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Logf("the registrar takes %.1f %% of a core without a dashboard", 100*r.load(measured))
	ctx, stop := context.WithCancel(t.Context())
	var looking sync.WaitGroup
	for range dashboards {
		looking.Go(func() { r.look(ctx) })
	}
	t.Logf("with %d dashboards: %.1f %%; %s", dashboards, 100*r.load(measured), loadavg())
	stop()
	looking.Wait()

	p := &browser.Page{TB: t, Tab: browser.Open(t, r.HTTP)}
	testkit.Eventually(t, "the page", func() bool {
		return browser.Eval[bool](p, `document.querySelector('#connection').dataset.state === 'live'`)
	})
	browser.Eval[*struct{}](p, `void (window.seen = {}, new MutationObserver(() => {
		for (const e of document.querySelectorAll('#stops li')) seen[e.dataset.key.split(' ')[0]] ??= performance.timeOrigin + performance.now();
	}).observe(document.querySelector('main'), { childList: true, subtree: true }))`)
	for i := range cancels {
		victim, err := nodes[1].Find(t.Context(), fmt.Sprintf("actor-%d", i))
		if err == nil {
			err = victim.Cancel(t.Context(), fmt.Errorf("reason %d", i)) // With one reason, they would share a row.
		}
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(spread)
		testkit.Eventually(t, "its row", func() bool { return browser.Eval[int](p, `Object.keys(seen).length`) > i })
	}
	seen := browser.Eval[map[string]float64](p, `seen`)
	var late []time.Duration
	for _, e := range nodes[1].Internal(door.Key{}).Journal().Events() {
		if at, ok := seen[e.Wave.String()]; ok && e.Kind == journal.CancelRequested {
			late = append(late, time.UnixMicro(int64(1000*at)).Sub(e.Time))
		}
	}
	slices.Sort(late)
	t.Logf("from a cancel to its row on the page: p50 %v, least %v, most %v; %s", late[len(late)/2], late[0], late[len(late)-1], loadavg())
}

// load returns which part of a core the registrar takes for so long.
func (r *registrar) load(during time.Duration) float64 {
	r.t.Helper()
	spent := func() float64 {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", r.PID))
		if err != nil {
			r.t.Fatal(err)
		}
		_, after, _ := strings.Cut(string(stat), ") ")
		f := strings.Fields(after)
		return float64(number(r.t, f[11])+number(r.t, f[12])) / 100 // Ticks of 10 ms.
	}
	before, begun := spent(), time.Now()
	<-time.After(during)
	return (spent() - before) / time.Since(begun).Seconds()
}

// look asks for what the page does, until ctx is done.
func (r *registrar) look(ctx context.Context) {
	var asking sync.WaitGroup
	defer asking.Wait()
	get := func(path string) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.HTTP+path, nil)
		if err != nil {
			panic(err)
		}
		if resp, err := http.DefaultClient.Do(req); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
	}
	asking.Go(func() { get("/dashboard/stream") })
	get("/dashboard/actors?sort=name")
	for ctx.Err() == nil {
		get("/v1/contexts?limit=300")
		select {
		case <-time.After(3 * time.Second): // As the page.
		case <-ctx.Done():
		}
	}
}

func loadavg() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return err.Error()
	}
	return "load " + strings.TrimSpace(string(text))
}
