//go:build linux

package e2e_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	weekPace     = 500 * time.Millisecond // Between two visitors of one application.
	weekVisitors = 24                     // The most at once, for each application.
	weekUser     = "omar"                 // Who presses Stop.
	weekLarge    = 600_000                // A result that is larger than what the history keeps of every run.
)

// A weekRequest is the body of a request to an application. Package week explains it.
type weekRequest struct {
	Function string `json:"function"`
	Order    struct {
		Task   weekTask `json:"task"`
		Coupon string   `json:"coupon"`
	} `json:"order"`
	DelayMS int      `json:"delay_ms"`
	Unique  string   `json:"unique"`
	After   []string `json:"after"`
	ID      string   `json:"id"`
	User    string   `json:"user"`
}

type weekTask struct {
	Lock    string `json:"lock"`
	WorkMS  int    `json:"work_ms"`
	Fails   int    `json:"fails"`
	Snoozes int    `json:"snoozes"`
	Size    int    `json:"size"`
	Reads   int    `json:"reads"`
}

type weekStatus struct{ ID, State, Canceller, Reason string }

// A weekJob is a run that an application has accepted.
type weekJob struct {
	weekRequest
	site      string // The role of its web server.
	mayStop   bool   // Somebody has pressed Stop.
	isStopped bool   // And has had an answer.
	end       weekStatus
}

// A weekLoad is the visitors of both applications.
type weekLoad struct {
	site     *weekSite
	stop     context.CancelFunc
	visitors sync.WaitGroup
	// queuing is held for reading while a job is queued, and guards the three fields below.
	queuing sync.RWMutex
	// A job that runs at least once uses the features of wanted. A charge cannot wait for a first deploy, so it uses
	// only those that a worker has had, too.
	wanted, served weekVersion
	hasNoCharges   bool

	mu      sync.Mutex
	jobs    map[string]*weekJob // By id.
	refused map[string]int      // How often each request has failed.
}

func startWeekLoad(s *weekSite, seed uint64) *weekLoad {
	ctx, stop := context.WithCancel(s.Context())
	l := &weekLoad{site: s, stop: stop, jobs: make(map[string]*weekJob), refused: make(map[string]int)}
	for i, site := range []string{weekCopy, weekWeb} {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		seats := make(chan struct{}, weekVisitors)
		l.visitors.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(weekPace) {
				seats <- struct{}{}
				own := rand.New(rand.NewPCG(r.Uint64(), 0))
				l.visitors.Go(func() {
					defer func() { <-seats }()
					l.visit(ctx, site, own)
				})
			}
		})
	}
	l.visitors.Go(func() { s.visitActors(ctx, rand.New(rand.NewPCG(seed, 2))) })
	s.Cleanup(l.finish)
	return l
}

func (l *weekLoad) finish() {
	l.stop()
	l.visitors.Wait()
}

// visit queues one kind of work.
func (l *weekLoad) visit(ctx context.Context, site string, r *rand.Rand) {
	queue := func(function string, t weekTask, change func(*weekRequest)) *weekJob {
		asked := weekRequest{Function: function}
		asked.Order.Task = t
		if r.IntN(2) == 0 {
			asked.Order.Coupon = "spring"
		}
		if change != nil {
			change(&asked)
		}
		return l.queue(site, asked)
	}
	delayed := func(asked *weekRequest) { asked.DelayMS = 1000 + r.IntN(5000) }
	switch r.IntN(8) {
	case 0:
		queue("mail", weekTask{WorkMS: r.IntN(300), Fails: r.IntN(2), Snoozes: r.IntN(2)}, nil)
	case 1:
		queue("mail", weekTask{}, delayed)
	case 2:
		queue("gift", weekTask{}, delayed)
	case 3:
		queue("charge", weekTask{}, delayed)
	case 4:
		queue("charge", weekTask{WorkMS: 500 + r.IntN(1000), Snoozes: 1}, nil)
	case 5:
		l.queueChain(site, 10, 1000+r.IntN(5000))
	case 6:
		text := fmt.Sprint(site, "-feed-", r.IntN(2))
		job := queue("mail", weekTask{WorkMS: 1000, Lock: text}, func(asked *weekRequest) { asked.Unique = text })
		if r.IntN(3) == 0 {
			l.pressStop(ctx, job, r)
		}
	case 7:
		l.pressStop(ctx, queue("mail", weekTask{WorkMS: 2000}, nil), r)
	}
}

// queue returns the job that the application has accepted, or nil. It leaves out the features that are not in use.
func (l *weekLoad) queue(site string, asked weekRequest) *weekJob {
	l.queuing.RLock()
	defer l.queuing.RUnlock()
	isCharge := asked.Function == "charge"
	if !l.wanted.hasField || isCharge && !l.served.hasField {
		asked.Order.Coupon = ""
	}
	if asked.Function == "gift" && !l.wanted.hasFunction {
		asked.Function = "mail"
	}
	if isCharge && l.hasNoCharges {
		return nil
	}
	stopped := l.selected(func(j *weekJob) bool { return j.isStopped && j.Unique != "" })
	answer, err := l.ask(site, "queue", asked)
	if err != nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(stopped, l.jobs[answer.ID]) {
		l.site.Errorf("a request with the text %s has got the run %s, which had been stopped", asked.Unique, answer.ID)
	}
	if l.jobs[answer.ID] == nil {
		asked.ID = answer.ID
		l.jobs[answer.ID] = &weekJob{weekRequest: asked, site: site}
	}
	return l.jobs[answer.ID]
}

// pressStop cancels a job after a moment, and presses again until the application answers. job may be nil.
func (l *weekLoad) pressStop(ctx context.Context, job *weekJob, r *rand.Rand) {
	if job == nil {
		return
	}
	time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
	l.mu.Lock()
	job.mayStop = true
	l.mu.Unlock()
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		if _, err := l.ask(job.site, "stop", weekRequest{Function: job.Function, ID: job.ID, User: weekUser}); err == nil {
			l.site.note("stopped", "-", job.ID)
			l.mu.Lock()
			job.isStopped = true
			l.mu.Unlock()
			return
		}
	}
}

// queueChain queues a run with a result of that size, a delayed run, and a step that reads the results of both.
func (l *weekLoad) queueChain(site string, size, delayMS int) {
	first, step := weekRequest{Function: "mail"}, weekRequest{Function: "mail"}
	later := weekRequest{Function: "mail", DelayMS: delayMS}
	first.Order.Task = weekTask{Size: size, WorkMS: 100}
	step.Order.Task.Reads = size
	for _, asked := range []weekRequest{first, later} {
		job := l.queue(site, asked)
		if job == nil {
			return
		}
		step.After = append(step.After, job.ID)
	}
	l.queue(site, step)
}

// queueCharges queues, for each application, that many charges with a coupon. Each begins a second after the one before.
func (l *weekLoad) queueCharges(count int, t weekTask) {
	for i := range count {
		asked := weekRequest{Function: "charge", DelayMS: 1000 * i}
		asked.Order.Task, asked.Order.Coupon = t, "spring"
		l.queue(weekCopy, asked)
		l.queue(weekWeb, asked)
	}
}

// queueLongWork queues work that takes longer than a drain may: steps that wait for large results, and long jobs. It
// queues enough for each process to get some.
func (l *weekLoad) queueLongWork() {
	const longMS = 40_000
	for range 6 {
		l.queueChain(weekCopy, weekLarge, longMS)
		l.queueChain(weekWeb, weekLarge, longMS)
	}
	l.queueMails(3, longMS)
}

// queueMails queues, for each application, that many jobs whose first attempt works for so long.
func (l *weekLoad) queueMails(count, workMS int) {
	asked := weekRequest{Function: "mail"}
	asked.Order.Task.WorkMS = workMS
	for range count {
		l.queue(weekCopy, asked)
		l.queue(weekWeb, asked)
	}
}

// use sets the features that new jobs have, and waits for the jobs that have a feature which is no longer wanted.
func (l *weekLoad) use(wanted, served weekVersion) {
	l.queuing.Lock()
	l.wanted, l.served = wanted, served
	l.queuing.Unlock()
	l.awaitEnds(func(j *weekJob) bool {
		return j.Order.Coupon != "" && !wanted.hasField || j.Function == "gift" && !wanted.hasFunction
	})
}

// awaitAccepted returns when each application has accepted another job.
func (l *weekLoad) awaitAccepted() {
	for _, site := range []string{weekCopy, weekWeb} {
		l.site.await(site+" accepts a job", func() bool { return l.queue(site, weekRequest{Function: "mail"}) != nil })
	}
}

// withoutCharges returns when all charges have ended. No more are queued until resume is called.
func (l *weekLoad) withoutCharges() (resume func()) {
	set := func(hasNone bool) {
		l.queuing.Lock()
		defer l.queuing.Unlock()
		l.hasNoCharges = hasNone
	}
	set(true)
	l.awaitEnds(func(j *weekJob) bool { return j.Function == "charge" })
	return func() { set(false) }
}

// awaitEnds asks for the state of the matching jobs until they have ended. It fails the test for those that stay open.
func (l *weekLoad) awaitEnds(matches func(*weekJob) bool) {
	l.site.Helper()
	deadline := time.Now().Add(weekPatience)
	var open []string
	for _, j := range l.selected(matches) {
		for !j.hasEnded() {
			status, err := l.ask(j.site, "status", j.weekRequest)
			j.end = status // Only the goroutine of the test uses this field.
			if j.hasEnded() {
				break
			}
			if time.Now().After(deadline) {
				open = append(open, fmt.Sprintf("%+v: %+v, %v", j.weekRequest, status, err))
				break
			}
			time.Sleep(250 * time.Millisecond)
		}
	}
	if len(open) > 0 {
		l.site.Fatalf("%d jobs are left open, such as %s", len(open), open[0])
	}
}

func (j *weekJob) hasEnded() bool {
	return !slices.Contains([]string{"", "queued", "running", "unknown"}, j.end.State)
}

func (l *weekLoad) selected(matches func(*weekJob) bool) []*weekJob {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(l.jobs)), func(j *weekJob) bool { return !matches(j) })
}

// ask sends a request to one of the web servers with that role, and counts a failure.
func (l *weekLoad) ask(site, path string, asked weekRequest) (answer weekStatus, err error) {
	defer func() {
		if err != nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.refused[site+" "+path]++
		}
	}()
	servers := l.site.withRole(site)
	if len(servers) == 0 {
		return answer, errors.New("no web server is up")
	}
	body, _ := json.Marshal(asked) // It can always be encoded.
	response, err := l.site.client().Post("http://"+servers[rand.IntN(len(servers))].addr+"/"+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode == http.StatusInternalServerError {
		l.site.Errorf("%s has refused to %s %+v: %s", site, path, asked, text)
	}
	if err != nil || response.StatusCode != http.StatusOK {
		return answer, errors.Join(err, errors.New(string(text)))
	}
	return answer, json.Unmarshal(text, &answer)
}
