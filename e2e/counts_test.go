//go:build linux

package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	otelprometheus "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
	workers "github.com/tandem-actors/tandem/worker"
)

// toldJob ends as its argument says, in toldWorker and in doAsTold.
const toldJob = cluster.Func[string, int]("job")

const toldWorker = `import time, worker

def job(job, how):
    if how == "fail":
        raise ValueError("as told")
    if how == "snooze":
        raise worker.Snooze(3600)
    time.sleep(1000 if how == "hang" else 0.01)
    return 0

worker.serve(job)
`

func doAsTold(ctx context.Context, how string) (int, error) {
	switch how {
	case "fail":
		return 0, errors.New("as told")
	case "snooze":
		return 0, workers.Snooze(time.Hour)
	case "hang":
		<-ctx.Done()
		return 0, context.Cause(ctx)
	}
	<-time.After(10 * time.Millisecond)
	return 0, nil
}

// A pool and a Go actor get the same work, and everything that shows work has the same, right counts for both. A full mailbox,
// entities and a topic are shown beside them.
func TestLongCounts_areTheSameForAPoolAndAGoActor(t *testing.T) {
	testkit.Long(t)
	for _, tool := range []string{"prometheus", "python3"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sink.Close() })
	c := &counted{runCluster: newRunCluster(t, sink.EnvOfAll()...)}
	c.startPrometheus(c.registrar.HTTP, c.startPool(), c.startGoNode(sink))
	_, err = c.goNode.Spawn(soon(t), "gopher", toldJob.Serve(doAsTold))
	c.check(err)
	c.giveOtherWork()
	names := []string{"snake", "gopher"}
	for _, name := range names {
		c.giveKnownWork(name)
	}

	// For each name: the metric of OpenTelemetry, its two labels, and the counts.
	type count struct {
		metric, nameLabel, outcomeLabel string
		want                            map[string]float64
	}
	for _, m := range []count{
		{"tandem.jobs.ended", "tandem.actor.kind", "tandem.task.outcome", map[string]float64{"ok": 8, "error": 6, "canceled": 2, "snoozed": 1}},
		{"tandem.runs.ended", "tandem_pool", "outcome", map[string]float64{"ok": 2, "error": 1, "deadline": 1, "canceled": 2}},
	} {
		for _, name := range names {
			for outcome, want := range m.want {
				query := fmt.Sprintf("sum(%s_total{%s=%q, %s=%q}) == %v", m.metric, m.nameLabel, name, m.outcomeLabel, outcome, want)
				c.prometheusHas(strings.ReplaceAll(query, ".", "_"))
				_, err := sink.WaitForSeries(soon(t), func(all []otlpsink.Series) bool {
					var sum float64
					for _, s := range all {
						if s.Name == m.metric && s.Attributes[m.nameLabel] == name && s.Attributes[m.outcomeLabel] == outcome {
							sum += s.Value
						}
					}
					return sum == want
				})
				if err != nil {
					t.Fatalf("the collector lacks %s: %v", query, err)
				}
			}
		}
	}
	for _, query := range []string{
		`tandem_mailbox_depth{tandem_actor_kind="desk"} == 39`, `tandem_tasks_active{tandem_actor_kind="desk"} == 1`,
		`tandem_mailbox_depth{tandem_actor_kind="topic:news"} == 9`, `tandem_jobs_ended_total{tandem_actor_kind="room", tandem_task_outcome="error"} == 5`,
	} {
		c.prometheusHas(query)
	}

	for _, row := range []string{
		`snake +pool +0 +0 +\d+ +17 +6 +\d`, `gopher +actor +0 +0 +\d+ +17 +6 +\d`, `desk +actor +1 +39 +0 +0 +0 +-`,
		`entity:room +entity +0 +0 +\d+ +10 +5 +\d`, `topic:news +topic +- +9 +\d+ +1 +0 +-`,
	} {
		testkit.Retry(t, func() error {
			if out, _ := c.node("top", "--token-file", c.path("bob")); !regexp.MustCompile(`(?m)^` + row).MatchString(out) {
				return fmt.Errorf("tandem top has no row %q:\n%s", row, out)
			}
			return nil
		})
	}

	p := c.dashboard(t)
	shows := func(query string, figures map[string]string) {
		t.Helper()
		p.Go(c.registrar.HTTP + "/pools?" + query)
		for id, want := range figures {
			p.Until(fmt.Sprintf(`document.getElementById(%q)?.textContent === %q`, id, want))
		}
	}
	for _, name := range names {
		shows("name="+name+"&function=job", map[string]string{"ended": "17", "failed": "6", "running": "0", "waiting": "0", "later": "1"})
		shows("name="+name, map[string]string{"ended": "17", "failed": "6", "running": "0", "waiting": "0"})
		p.Shows("#functions tr", "job", "17 ended", "6 failed")
		p.Shows("#mean", "s")
		for _, plot := range []string{"#rate", "#failure-rate", "#duration"} {
			if label := browser.Eval[string](p, fmt.Sprintf(`document.querySelector("%s .plot").ariaLabel`, plot)); strings.HasSuffix(label, " 0") {
				t.Errorf("the plot %s of %s says %q", plot, name, label)
			}
		}
	}
	shows("name=desk", map[string]string{"running": "1", "waiting": "39"})
	p.Counts("#jobs tbody tr", 1)
	p.Counts("#busy, #workers, #jobs .cpu, #jobs .memory", 0)
	shows("name=entity:room", map[string]string{"ended": "10", "failed": "5"})
	shows("name=topic:news", map[string]string{"ended": "1", "waiting": "9"})
	p.Counts("#running, #mean, #duration", 0)
	p.Go(c.registrar.HTTP + "/pools")
	p.Shows("#pools tr", "gopher", "Go actor", "17 ended", "6 failed")
	p.Shows("#pools tr", "snake", "0 of 2", "17 ended", "6 failed")
}

// A counted is a cluster with a pool, a Go node in the test's process, and a Prometheus.
type counted struct {
	*runCluster
	goNode     *cluster.Node
	prometheus string // Its URL.
}

// startPool starts a node with the pool snake, and returns the URL of its gateway.
func (c *counted) startPool() string {
	helper, _, _ := run(c.T, nil, "node", "worker", "helper", "python")
	testkit.WritePythonModule(c.T, c.path("worker.py"), helper)
	c.write("snake.py", toldWorker)
	c.write("snake.yaml", "pools: {snake: {command: [python3, -B, snake.py], dir: ., workers: 2}}")
	node := start(c.T, c.env, "node", "run", "--name", "pit", "--http", anyPort, "--config", c.path("snake.yaml"), "--drain-grace", "100ms")
	return node.prints(1, `"url":"(http://[^"]+)"`)[1]
}

// startGoNode starts a node whose metrics go to sink, and returns the URL of a server that has them, too.
func (c *counted) startGoNode(sink *otlpsink.Sink) string {
	registry := prometheus.NewRegistry()
	scraped, err := otelprometheus.New(otelprometheus.WithRegisterer(registry))
	c.check(err)
	pushed, err := otlpmetrichttp.New(soon(c.T), otlpmetrichttp.WithEndpointURL(sink.URL()+"/v1/metrics"))
	c.check(err)
	meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(scraped), sdkmetric.WithReader(sdkmetric.NewPeriodicReader(pushed, sdkmetric.WithInterval(100*time.Millisecond))))
	c.Cleanup(func() { _ = meters.Shutdown(context.Background()) })
	c.goNode, err = cluster.Start(soon(c.T), cluster.Config{Name: "burrow", Join: c.registrar.NATS, Keys: c.path("keys"), MeterProvider: meters})
	c.check(err)
	c.Cleanup(func() { _ = c.goNode.Close() })
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	c.Cleanup(server.Close)
	return server.URL
}

// startPrometheus starts one that scrapes these URLs.
func (c *counted) startPrometheus(urls ...string) {
	targets := strings.ReplaceAll(`"`+strings.Join(urls, `", "`)+`"`, "http://", "")
	c.write("prometheus.yaml", fmt.Sprintf(`global: {scrape_interval: 1s}
scrape_configs: [{job_name: tandem, authorization: {credentials_file: bob}, static_configs: [{targets: [%s]}]}]`, targets))
	addr := testkit.FreeAddr(c.T)
	launch(c.T, nil, exec.Command("prometheus", "--config.file="+c.path("prometheus.yaml"), "--storage.tsdb.path="+c.TempDir(), "--web.listen-address="+addr))
	c.prometheus = "http://" + addr
}

// prometheusHas waits until query has a result.
func (c *counted) prometheusHas(query string) {
	c.Helper()
	askUntil(c.T, query, func() bool {
		req, err := http.NewRequestWithContext(c.Context(), http.MethodGet, c.prometheus+"/api/v1/query?query="+url.QueryEscape(query), nil)
		c.check(err)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		var answer struct{ Data struct{ Result []any } }
		return json.NewDecoder(resp.Body).Decode(&answer) == nil && len(answer.Data.Result) > 0
	})
}

// giveKnownWork has the actor with that name do 17 jobs: 8 succeed, 6 fail, 2 are canceled, and 1 snoozes.
func (c *counted) giveKnownWork(name string) {
	ctx := soon(c.T)
	actor, err := c.goNode.WaitFor(ctx, name)
	c.check(err)
	queue := func(how string, o cluster.RunOptions) *cluster.Run[int] {
		r, err := toldJob.Queue(ctx, actor, how, o)
		c.check(err)
		return r
	}
	ends := func(how string, err error) {
		if (err == nil) != (how == "ok") {
			c.Fatalf("%s ends a job %q with %v", name, how, err)
		}
	}
	for how := range strings.FieldsSeq("ok ok ok fail ok ok ok fail") {
		_, err := toldJob.Call(ctx, actor, how)
		ends(how, err)
	}
	for how, options := range map[string][]cluster.RunOptions{
		"ok":   {{}, {}},
		"fail": {{Retries: 2, RetryOn: "error", RetryDelay: time.Millisecond}},
		"hang": {{Timeout: 2 * time.Second}},
	} {
		for _, o := range options {
			_, err := queue(how, o).Wait(ctx)
			ends(how, err)
		}
	}
	for range 2 {
		r := queue("hang", cluster.RunOptions{})
		askUntil(c.T, "the begin of a run", func() bool {
			_, text := c.answer("bob", http.MethodGet, c.registrar.HTTP+"/v1/contexts", "")
			return strings.Contains(text, r.ID())
		})
		c.check(r.Cancel(ctx, errors.New("enough")))
		_, err := r.Wait(ctx)
		ends("hang", err)
	}
	queue("snooze", cluster.RunOptions{})
}

// giveOtherWork lets 39 calls wait for the actor desk, and 9 values for a subscriber of news. Ten rooms get a call each,
// of which five fail.
func (c *counted) giveOtherWork() {
	n, ctx := c.goNode, c.Context()
	var waiting sync.WaitGroup
	c.Cleanup(waiting.Wait)
	box := &cluster.Mailbox{Timeout: time.Hour}
	desk, err := n.Spawn(ctx, "desk", box.Serve(toldJob.Serve(doAsTold))...)
	c.check(err)
	for range 40 {
		waiting.Go(func() { _, _ = toldJob.Call(ctx, desk, "hang") }) // The end of the test cancels it.
	}
	_, err = n.Internal(door.Key{}).AddKind(ctx, cluster.Kind{Name: "room", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{toldJob.Serve(doAsTold)}, nil
	}})
	c.check(err)
	for i := range 10 {
		_, _ = toldJob.Call(ctx, n.Entity("room", fmt.Sprint("key", i)), []string{"ok", "fail"}[i%2]) // The counts show how it has ended.
	}
	const news = cluster.Topic[int]("news")
	values := news.Subscribe(ctx, n, "all")
	waiting.Go(func() {
		for range values {
			<-ctx.Done()
		}
	})
	for i := range 10 {
		c.check(news.Publish(ctx, n, "all", i))
	}
}
