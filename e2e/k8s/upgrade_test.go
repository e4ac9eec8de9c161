//go:build linux

package k8s_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// A cluster of the last release keeps its history and its waiting runs through the steps that the chart prints.
func TestUpgrade_byThePrintedStepsLosesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		values  string
		volumes int
	}{
		"default": {values: "registrar: {replicas: 1}"},
		"volumes": {values: "registrar: {persistence: {enabled: true}}", volumes: 3},
	} {
		t.Run(name, func(t *testing.T) {
			u := prepareUpgrade(t)
			u.provideVolumes(t, tt.volumes)
			u.installEarlier(t, tt.values)
			u.isWell(t)
			ended := strings.TrimSpace(u.inside(t, "tandem", "exec", "-d", "sh", "--", "true"))
			u.remembers(t, ended)
			// It can succeed only under this release, however soon it begins.
			waiting := strings.TrimSpace(u.inside(t, "tandem", "exec", "-d", "sh", "--retries=1000", "--retry-delay=5s", "--",
				"/bin/tandem --version | grep -F "+version(t, chart)))

			_, refusal := try("helm", u.helmArgs(t, chart, manual(t, "yaml"), tt.values)...)
			before, _, _ := strings.Cut(fmt.Sprint(refusal), "Repeat this upgrade")
			steps := regexp.MustCompile(`(?m)^    .*kubectl .*`).FindAllString(before, -1)
			if len(steps) == 0 {
				t.Fatalf("a rolling upgrade must fail, and print the steps: %v", refusal)
			}
			u.newReader(t).sh(t, strings.Join(steps, "\n"))
			u.deploy(t, chart, manual(t, "yaml"), tt.values)
			u.isWell(t)
			u.remembers(t, ended)
			u.remembers(t, waiting)
		})
	}
}

// earlierRepository keeps the image of the last release apart from that of this source.
const earlierRepository = "localhost/tandem-earlier"

func earlierChart() string { return os.Getenv("EARLIER") + "/helm/tandem" }

func earlierImage(t *testing.T) string { return earlierRepository + ":" + version(t, earlierChart()) }

func currentImage(t *testing.T) string { return "ghcr.io/tandem-actors/tandem:" + version(t, chart) }

// earlierWorkers returns the values of the manual for the worker of the last release.
func earlierWorkers(t *testing.T) string {
	return strings.Replace(manual(t, "yaml"), `tag: "1"}`, `tag: "0"}`+"\n    command: [/bin/tandem]", 1)
}

// An upgrade is a release that begins with the chart and the images of the last release.
type upgrade struct {
	*release
	logbooks string // A directory that jobs have at /logbooks.
}

var upgradeImages sync.Once

// prepareUpgrade is prepare for an upgrade. Its first call builds the images.
func prepareUpgrade(t *testing.T) *upgrade {
	t.Helper()
	needRig(t)
	upgradeImages.Do(func() {
		b := newBuilder(t)
		b.build(t, modelImage+":1", manual(t, "dockerfile"), example)
		b.build(t, earlierImage(t), "FROM "+b.base+"\nCOPY tandem node registrar shim /bin/", os.Getenv("EARLIER")+"/bin") // They may need its libc.
		b.build(t, modelImage+":0", "FROM "+b.base+"\nCOPY --from="+earlierImage(t)+" /bin/tandem /bin/\n"+
			"COPY model.py /app/\nRUN tandem worker helper python > /app/worker.py", example)
	})
	return &upgrade{logbooks: sharedDir(t), release: prepare(t)}
}

// helmArgs returns the arguments that install or upgrade the release with testValues, and then these texts of values.
func (u *upgrade) helmArgs(t *testing.T, chartDir string, texts ...string) []string {
	t.Helper()
	args := []string{"upgrade", "--install", "tandem", chartDir, "--namespace=" + u.namespace, "--wait", "--timeout=" + (2 * waitTimeout).String()}
	for _, text := range append([]string{fmt.Sprintf(testValues, u.logbooks)}, texts...) {
		args = append(args, "--values="+file(t, text))
	}
	return args
}

func (u *upgrade) deploy(t *testing.T, chartDir string, texts ...string) {
	t.Helper()
	run(t, "helm", u.helmArgs(t, chartDir, texts...)...)
}

func (u *upgrade) installEarlier(t *testing.T, texts ...string) {
	t.Helper()
	u.deploy(t, earlierChart(), append(texts, earlierWorkers(t), "image: {repository: "+earlierRepository+"}")...)
	u.names(t, "sh", 2)
}

// queueRuns queues runs while something happens, as fast as the four workers end them, so that some always wait. Each
// run that was accepted must run once and succeed. No other may run twice.
func (u *upgrade) queueRuns(t *testing.T, happens func()) {
	t.Helper()
	const backlog, interval = 20, 250 * time.Millisecond
	url, token := u.gateway(t)
	logbook := fmt.Sprint("/", time.Now().UnixNano())
	var mu sync.Mutex
	accepted := make(map[int]string) // The path of each run, by its number.
	add := func(n int) error {
		body := fmt.Sprintf(`{"args": ["echo %d >>/logbooks%s; sleep 1"]}`, n, logbook)
		answer, err := askQueue(http.MethodPost, url+"/v1/actors/sh/run", token, body)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			accepted[n] = "/v1/runs/" + answer.ID
		}
		return err
	}
	sent := 0
	for range backlog {
		timeUntil(t, "a run is queued", func() error { sent++; return add(sent) })
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	wg.Go(func() {
		for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
			sent++
			n := sent
			wg.Go(func() {
				if err := add(n); err != nil {
					t.Logf("run %d was not accepted: %v", n, err)
				}
			})
		}
	})
	happens()
	stop()
	wg.Wait()
	timeUntil(t, "a run is queued afterwards", func() error { sent++; return add(sent) })
	figure(t, "accepted runs", fmt.Sprint(len(accepted), " of ", sent))
	for _, path := range accepted {
		timeUntil(t, path+" succeeds", func() error {
			answer, err := askQueue(http.MethodGet, url+path, token, "")
			if err == nil && answer.State != "ok" {
				err = fmt.Errorf("it is %s: %s", answer.State, answer.Reason)
			}
			return err
		})
	}
	checkLogbook(t, u.logbooks+logbook, accepted, sent)
}

// checkLogbook checks that the file has each number up to sent at most once, and all that were accepted.
func checkLogbook(t *testing.T, path string, accepted map[int]string, sent int) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	begun := make(map[string]int)
	for n := range strings.FieldsSeq(string(text)) {
		begun[n]++
	}
	for n := 1; n <= sent; n++ {
		if got := begun[strconv.Itoa(n)]; got > 1 || got == 0 && accepted[n] != "" {
			t.Errorf("run %d %s has begun %d times", n, accepted[n], got)
		}
	}
}

// A queuedRun is what a gateway says about a run.
type queuedRun struct{ ID, State, Reason string }

// askQueue queues a run or reads one, on a new connection.
func askQueue(method, url, token, body string) (answer queuedRun, err error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return answer, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("X-Tandem-Queue", "true")
	resp, err := (&http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return answer, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode > http.StatusAccepted {
		return answer, errors.Join(fmt.Errorf("%s: %s", resp.Status, text), err)
	}
	err = json.Unmarshal(text, &answer)
	return answer, err
}
