//go:build linux

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	delay "github.com/tandem-actors/tandem/internal/base/sleep"
)

// A task is a run that is retried after an error, a drain or a loss. Tasks have pools of their own.
const (
	taskPool     = "task"
	longTaskPool = "long-task"

	taskRetries    = 20 // More than the faults can use up.
	taskRetryOn    = "error,drained,lost"
	taskRetryDelay = "100ms"
)

// taskScript runs historyScript with the id LABEL/RUN/ATTEMPT/MACHINE. Its arguments are its label, its lines, how many
// attempts fail, its lock, and how many generations of runs are below it.
//
// The label of a child is that of its parent and one more part. One child is queued as the job ends, also after a cancel.
const taskScript = `label=$1 failures=$3 lock=$4 depth=$5
queue() (
  child=$label$TANDEM_ATTEMPT$1. address=${TANDEM_JOB_GATEWAY#http://}
  body="{\"args\": [\"$child\", \"5\", \"$2\", \"\", \"$((depth - 1))\"]}"
  exec 6<>"/dev/tcp/${address/://}" || exit
  printf '%s\r\n' 'POST /v1/actors/task/run HTTP/1.1' "Host: $address" "Authorization: Bearer $TANDEM_JOB_TOKEN" \
    "X-Tandem-Label: $child" "X-Tandem-Retries: $TANDEM_RETRIES" 'X-Tandem-Retry-On: ` + taskRetryOn + `' \
    'X-Tandem-Retry-Delay: ` + taskRetryDelay + `' "Content-Length: $((${#body} + 2))" '' "$body" >&6
  read -r -t 3 -u 6 _ status _
  echo "answer$status $child ${EPOCHREALTIME/[.,]/}" >>logbook
)
[ -e over ] && lock= depth=0
mode=long
((TANDEM_ATTEMPT <= failures)) && mode=fails depth=0
if ((depth > 0)); then
  trap 'queue last 0' EXIT
  queue first $((depth % 2))
fi
[ -z "$TANDEM_AFTER_STATE" ] || echo "after-$TANDEM_AFTER_STATE $label ${EPOCHREALTIME/[.,]/}" >>logbook
. ./job.sh "$label/$TANDEM_JOB_CALLER_ID/$TANDEM_ATTEMPT/${TANDEM_JOB_NODE%%-*}" "$2" $mode "$lock"
`

// A historyTask is what a client has asked for, and all that it was told. Its runs are those whose labels begin with its
// own. Only that client uses it until all clients have ended.
type historyTask struct {
	label string
	kind  string // retried, long, short, tree, unique, after or schedule
	isGo  bool   // Its client and its endpoint are in Go.

	lines, failures, retries, depth int
	lock                            string // All processes of an attempt hold it.

	getsCancel bool // It lasts longer, so that the cancel meets it on a busy machine, too.

	after    *historyTask
	afterAny bool

	accepted   []acceptedTask
	isStopped  bool      // The client or a later tick may have canceled it.
	canceledAt time.Time // When a cancel was acknowledged, or zero.
	events     []string  // in words, with their times
	anomalies  []string
}

// An acceptedTask is an answer with status 202.
type acceptedTask struct {
	run             string
	asked, answered time.Time
}

func (h *history) newTask(label, kind string) *historyTask {
	task := &historyTask{label: label, kind: kind, retries: taskRetries}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tasks = append(h.tasks, task)
	return task
}

func (t *historyTask) body() string {
	return fmt.Sprintf(`{"args": [%q, "%d", "%d", %q, "%d"]}`, t.label, t.lines, t.failures, t.lock, t.depth)
}

func (r *historyRun) isTask() bool {
	return slices.Contains([]string{taskPool, longTaskPool, shortTaskPool, goTaskActor}, r.Actor.Name)
}

// askFor sends a request about a task to any gateway, and records it. Only a wrong clock may make it the client's mistake.
func (h *history) askFor(task *historyTask, method, path, body string, headers ...string) historyReply {
	via, asked := h.anyGateway(), time.Now()
	if task.isGo {
		via = historyAPI{name: "the Go client", url: "http://" + goRelayAddr}
	}
	reply := h.ask(requestTimeout, via, method, path, body, headers...)
	task.events = append(task.events, fmt.Sprintf("%s %s %s at %s, asked at %s: %v", h.clock(time.Now()), method, path, via.name, h.clock(asked), reply))
	isExcused := reply.status == http.StatusTooManyRequests || reply.code == "schedule-not-found" || strings.Contains(string(reply.body), "check both clocks")
	if reply.status/100 == 4 && !isExcused {
		task.anomalies = append(task.anomalies, fmt.Sprintf("a %s got %d %s", method, reply.status, reply.code))
	}
	return reply
}

// queueTask sends one start of a task.
func (h *history) queueTask(task *historyTask, pool string, headers ...string) {
	headers = slices.Concat(headers, []string{
		"X-Tandem-Label", task.label, "X-Tandem-Retries", fmt.Sprint(task.retries), "X-Tandem-Retry-On", taskRetryOn, "X-Tandem-Retry-Delay", taskRetryDelay,
	})
	asked := time.Now()
	reply := h.askFor(task, http.MethodPost, "/v1/actors/"+pool+"/run", task.body(), headers...)
	if r := new(historyRun); reply.status == http.StatusAccepted && json.Unmarshal(reply.body, r) == nil {
		task.accepted = append(task.accepted, acceptedTask{r.ID, asked, time.Now()})
	}
}

// queueWithID starts a task twice with an id of the client, and reports whether it was accepted.
func (h *history) queueWithID(task *historyTask, headers ...string) (id string, ok bool) {
	id = identity.New().String()
	for range 2 {
		h.queueTask(task, taskPool, append(headers, "X-Tandem-Run", id)...)
	}
	return id, len(task.accepted) > 0
}

// runRetried queues a task whose first attempts fail, as a batch of one run. Some have too few retries.
func (h *history) runRetried(ctx context.Context, label string, random *rand.Rand) {
	task := h.newTask(label, "retried")
	task.lock = label
	task.lines = oneOf(random, 0, 3, 10)
	task.failures = oneOf(random, 1, 1, 2)
	task.retries = oneOf(random, 1, taskRetries, taskRetries)
	if task.getsCancel = random.IntN(2) == 0; task.getsCancel {
		task.failures = 4
	}
	batch := identity.New().String()
	if id, ok := h.queueWithID(task, "X-Tandem-Batch", batch, "X-Tandem-Delay", oneOf(random, "1ms", "500ms")); ok {
		h.queueAfter(task, random, "X-Tandem-After", oneOf(random, id, id, batch))
		h.maybeCancel(ctx, task, random, oneOf(random, id, id, batch))
	}
	_ = delay.For(ctx, time.Second) // The caller checks ctx.
}

// runTree queues a task that grows into a tree of seven runs.
func (h *history) runTree(ctx context.Context, label string, random *rand.Rand) {
	task := h.newTask(label, "tree")
	task.lines = oneOf(random, 0, 10, 30)
	task.depth = 2
	if task.getsCancel = random.IntN(2) == 0; task.getsCancel {
		task.lines = oneOf(random, 10, 80, 80)
	}
	if id, ok := h.queueWithID(task); ok {
		h.queueAfter(task, random, "X-Tandem-After-Tree", id)
		h.maybeCancel(ctx, task, random, id+"?tree=true")
	}
	_ = delay.For(ctx, time.Second) // The caller checks ctx.
}

// queueAfter queues a task that waits for target.
func (h *history) queueAfter(target *historyTask, random *rand.Rand, headers ...string) {
	task := h.newTask(h.mark+"after-"+target.label[len(h.mark):], "after")
	task.after = target
	if task.afterAny = random.IntN(2) == 0; task.afterAny {
		headers = append(headers, "X-Tandem-After-Any", "true")
	}
	h.queueWithID(task, headers...)
}

// maybeCancel waits for a while, and cancels a task that gets a cancel.
func (h *history) maybeCancel(ctx context.Context, task *historyTask, random *rand.Rand, target string) {
	_ = delay.For(ctx, time.Duration(random.Int64N(int64(2500*time.Millisecond)))) // The loop checks ctx.
	for tries := 2; task.getsCancel && tries > 0 && ctx.Err() == nil; tries-- {
		task.isStopped = true
		if h.askFor(task, http.MethodDelete, "/v1/runs/"+target, "").status == http.StatusOK {
			task.canceledAt = time.Now()
			return
		}
	}
}

// runLongTasks keeps a task on each worker, so that each fault of a worker hits one.
func (h *history) runLongTasks(ctx context.Context, prefix string, _ *rand.Rand) {
	for i := 0; i < len(h.withRoles("w")) && ctx.Err() == nil; i++ {
		task := h.newTask(fmt.Sprintf("%s%d.", prefix, i), "long")
		task.lock = task.label
		task.lines = 80
		h.queueTask(task, longTaskPool)
	}
	_ = delay.For(ctx, 8*time.Second) // The caller checks ctx.
}

// runUnique starts the same unique task until ctx is done.
func (h *history) runUnique(ctx context.Context, label string, _ *rand.Rand) {
	task := h.newTask(label, "unique")
	task.lock = label
	task.failures = 1
	for delay.For(ctx, retryPause) == nil {
		h.queueTask(task, taskPool, "X-Tandem-Unique", label)
	}
}

const schedulePath = "/v1/schedules/ticks"

// addSchedule adds a schedule that ticks each second.
func (h *history) addSchedule(overlap string) *historyTask {
	h.Helper()
	task := h.newTask(h.mark+"schedule.", "schedule")
	task.isStopped = overlap == "replace"
	const form = `{"cron": "@every 1s", "overlap": %q, "actor": %q, "endpoint": "run", "label": %q, "retries": %d, "retry_on": %q, "retry_delay": %q, %s`
	body := fmt.Sprintf(form, overlap, taskPool, task.label, task.retries, taskRetryOn, taskRetryDelay, task.body()[1:])
	askUntil(h.T, "a schedule", func() bool { return h.askFor(task, http.MethodPut, schedulePath, body).status == http.StatusOK })
	return task
}

// removeSchedule checks that the schedule ticks after the last fault, also if a clock was wrong, and removes it.
func (h *history) removeSchedule(task *historyTask, healed time.Time) {
	h.Helper()
	isNew := func(r historyRun) bool { return r.Tick.After(healed) && r.Tick.Before(time.Now()) }
	for ; ; <-time.After(retryPause) {
		if list, err := h.list(h.anyGateway(), "limit=1000&label="+task.label); err == nil && slices.ContainsFunc(list.Runs, isNew) {
			break
		}
		if time.Since(healed) > calmTimeout {
			task.anomalies = append(task.anomalies, "the schedule has stopped")
			break
		}
	}
	askUntil(h.T, "the end of the schedule", func() bool {
		reply := h.askFor(task, http.MethodDelete, schedulePath, "")
		return reply.status == http.StatusOK || reply.code == "schedule-not-found"
	})
}
