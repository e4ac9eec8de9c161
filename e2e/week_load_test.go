//go:build linux

package e2e_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	weekRetries  = 5                      // Of a marked run. They cover its failures and a crash.
	weekLarge    = 600_000                // The size of a large result.
)

// A weekRequest is the body of a request to an application. Package week explains it.
type weekRequest struct {
	Function string        `json:"function"`
	Report   string        `json:"report"`
	Order    weekOrder     `json:"order"`
	Orders   []weekOrder   `json:"orders"`
	DelayMS  int           `json:"delay_ms"`
	Unique   string        `json:"unique"`
	Group    string        `json:"group"`
	After    []string      `json:"after"`
	ID       string        `json:"id"`
	User     string        `json:"user"`
	Timeout  time.Duration `json:"timeout"`
	Retries  int           `json:"retries"`
	LeaseMS  int           `json:"lease_ms"`
}

// kind returns what the rules must know about the job.
func (r weekRequest) kind() string {
	switch {
	case r.Function == "charge":
		return weekOnce
	case r.Retries > 0:
		return weekRetried
	case r.Report != "":
		return weekOfEntity
	}
	return weekPlain
}

func weekMail(t weekTask) weekRequest {
	return weekRequest{Function: "mail", Order: weekOrder{Task: t}}
}

type weekOrder struct {
	Task   weekTask `json:"task"`
	Coupon string   `json:"coupon"`
}

type weekTask struct {
	Ticket  int      `json:"ticket"`
	Lock    string   `json:"lock"`
	WorkMS  int      `json:"work_ms"`
	Fails   int      `json:"fails"`
	Snoozes int      `json:"snoozes"`
	Size    int      `json:"size"`
	Reads   int      `json:"reads"`
	Trap    weekTrap `json:"trap"`
}

type weekTrap struct {
	Name   string `json:"name"`
	On     string `json:"on"`
	Callee string `json:"callee"`
	IsDeaf bool   `json:"is_deaf"`
}

type weekStatus struct {
	ID, State, Canceller, Reason, Error string
	IDs                                 []string
	Size                                int
	MayExist                            bool `json:"may_exist"`
}

// A weekJob is a request for a run.
type weekJob struct {
	weekRequest
	site          string // The role of its web server.
	isUnconfirmed bool   // The request has failed, so the run need not exist.
	isStopped     bool   // Somebody has pressed Stop, and has had an answer.
	end           weekStatus
}

// A weekLoad is the visitors of both applications.
type weekLoad struct {
	site     *weekSite
	stop     context.CancelFunc
	visitors sync.WaitGroup
	// queuing is held for reading while a job is queued, and guards wanted.
	queuing sync.RWMutex
	wanted  weekVersion // New jobs use its features.

	mu       sync.Mutex
	jobs     map[string]*weekJob // By id.
	nameless map[int]weekJob     // By ticket: the requests that have failed without an id, and may have a run.
	refused  map[string]int      // How often each request has failed.
}

func startWeekLoad(s *weekSite, seed uint64) *weekLoad {
	ctx, stop := context.WithCancel(s.Context())
	l := &weekLoad{site: s, stop: stop, jobs: make(map[string]*weekJob), nameless: make(map[int]weekJob), refused: make(map[string]int)}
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
	retried := func(asked *weekRequest) { asked.Retries = weekRetries }
	switch r.IntN(10) {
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
	case 8:
		job := queue("mail", weekTask{WorkMS: r.IntN(300), Fails: 2}, retried)
		if r.IntN(3) > 0 {
			l.pressStop(ctx, job, r)
		}
	case 9:
		l.awaitResult(queue("mail", weekTask{WorkMS: r.IntN(300), Size: r.IntN(1000)}, nil))
	}
}

// queue returns the job that the application has accepted, or nil. It leaves out the features that are not in use.
func (l *weekLoad) queue(site string, asked weekRequest) *weekJob {
	l.queuing.RLock()
	defer l.queuing.RUnlock()
	if !l.wanted.hasField {
		asked.Order.Coupon = ""
	}
	if asked.Function == "gift" && !l.wanted.hasFunction {
		asked.Function = "mail"
	}
	stopped := l.selected(func(j *weekJob) bool { return j.isStopped && j.Unique != "" })
	job := l.newJob(site, asked)
	begun := time.Now()
	answer, err := l.ask(site, "queue", job.weekRequest)
	if asked.Timeout == 0 && !errors.Is(err, errWeekNoServer) {
		l.site.noteRequest(site, begun, err)
	}
	if err != nil {
		l.followFailed(job, answer)
		return nil
	}
	accepted := l.follow(job, answer.ID)
	if slices.Contains(stopped, accepted) {
		l.site.Errorf("a request with the text %s has got the run %s, which had been stopped", asked.Unique, answer.ID)
	}
	return accepted
}

// newJob gives a request its ticket.
func (l *weekLoad) newJob(site string, asked weekRequest) weekJob {
	asked.Order.Task.Ticket = int(l.site.numbers.Add(1))
	l.site.note(weekEntry{event: "asked", weekSubject: weekSubject{name: asked.kind()}, number: asked.Order.Task.Ticket})
	return weekJob{weekRequest: asked, site: site}
}

// follow returns the job of the run id. That is job, unless an earlier request has got the same run.
func (l *weekLoad) follow(job weekJob, id string) *weekJob {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.jobs[id] == nil {
		job.ID = id
		l.jobs[id] = &job
	}
	return l.jobs[id]
}

// followFailed notes what the answer to a failed request says about its run. It is zero if none has come.
func (l *weekLoad) followFailed(job weekJob, answer weekStatus) {
	job.isUnconfirmed = true
	e := weekEntry{event: "unconfirmed", weekSubject: weekSubject{name: answer.ID}, number: job.Order.Task.Ticket}
	switch {
	case answer.Error != "" && !answer.MayExist:
		e.event = "refused"
	case answer.ID != "":
		l.follow(job, answer.ID)
	default:
		l.mu.Lock()
		l.nameless[e.number] = job
		l.mu.Unlock()
	}
	l.site.note(e)
}

// followNameless learns the ids of the failed requests whose runs have begun.
func (l *weekLoad) followNameless(d *weekDiary) {
	for _, e := range d.byEvent["begin"] {
		l.mu.Lock()
		job, ok := l.nameless[e.number]
		l.mu.Unlock()
		if ok {
			l.follow(job, e.name)
		}
	}
}

// queueAll queues that many jobs in the Go application, with one request.
func (l *weekLoad) queueAll(count int, t weekTask) {
	all := weekRequest{Function: "mail"}
	jobs := make([]weekJob, count)
	for i := range jobs {
		jobs[i] = l.newJob(weekCopy, weekMail(t))
		all.Orders = append(all.Orders, jobs[i].Order)
	}
	answer, err := l.ask(weekCopy, "queue-all", all)
	for i, job := range jobs {
		if err == nil {
			l.follow(job, answer.IDs[i])
		} else {
			l.followFailed(job, weekStatus{})
		}
	}
}

// awaitResult lets the Go application wait for a job, and reports whether it has got the result. job may be nil.
func (l *weekLoad) awaitResult(job *weekJob) bool {
	if job == nil || job.site != weekCopy {
		return false
	}
	answer, err := l.ask(job.site, "wait", job.weekRequest)
	if err != nil {
		return false
	}
	l.site.noteRun("waited", job.ID)
	if want := job.Order.Task.Size; answer.Size != want {
		l.site.Errorf("the result of %s has %d bytes instead of %d", job.ID, answer.Size, want)
	}
	return true
}

// pressStop cancels a job after a moment, and presses again until the application answers. job may be nil.
func (l *weekLoad) pressStop(ctx context.Context, job *weekJob, r *rand.Rand) {
	if job == nil {
		return
	}
	time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
	for ctx.Err() == nil && !l.tryStop(job) {
		time.Sleep(time.Second)
	}
}

// tryStop presses Stop once, and reports whether the application has confirmed it.
func (l *weekLoad) tryStop(job *weekJob) bool {
	if _, err := l.ask(job.site, "stop", weekRequest{Function: job.Function, ID: job.ID, User: weekUser}); err != nil {
		return false
	}
	l.site.noteRun("stopped", job.ID)
	l.mu.Lock()
	defer l.mu.Unlock()
	job.isStopped = true
	return true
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
func (l *weekLoad) use(wanted weekVersion) {
	l.queuing.Lock()
	l.wanted = wanted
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

// awaitEnds asks for the state of the matching jobs until they have ended. It fails the test for those that stay open.
func (l *weekLoad) awaitEnds(matches func(*weekJob) bool) {
	l.site.Helper()
	l.followNameless(l.site.readDiary())
	deadline := time.Now().Add(weekPatience)
	var open []string
	for _, j := range l.selected(matches) {
		for !j.hasEnded() {
			status, err := l.ask(j.site, "status", weekRequest{Function: j.Function, Report: j.Report, ID: j.ID})
			j.end = status // Only the goroutine of the test uses this field.
			if j.hasEnded() || j.isUnconfirmed && errors.Is(err, errWeekNoRun) {
				break
			}
			if errors.Is(err, errWeekNoRun) {
				l.site.Fatalf("an accepted job is gone: %+v: %v", j.weekRequest, err)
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

var (
	errWeekNoServer = errors.New("no web server is up")
	errWeekNoRun    = errors.New("there is no such run")
)

// ask sends a request to one of the web servers with that role, and counts a failure. That may come with an answer.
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
		return answer, errWeekNoServer
	}
	body, _ := json.Marshal(asked) // It can always be encoded.
	response, err := l.site.client().Post("http://"+servers[rand.IntN(len(servers))].addr+"/"+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return weekStatus{}, err
	}
	switch code := response.StatusCode; {
	case code == http.StatusOK:
		return answer, nil
	case code == http.StatusNotFound && path == "status":
		return answer, fmt.Errorf("%w: %s", errWeekNoRun, answer.Error)
	case code != http.StatusServiceUnavailable:
		l.site.Errorf("%s has refused to %s %+v: %s", site, path, asked, answer.Error)
	}
	return answer, errors.New(answer.Error)
}
