package httpapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

const (
	// labelPool has the name of a queue. The metrics of pools have the same label, so queries can join them.
	labelPool = "tandem_pool"
	// labelSilent and labelSilentUUID name a silent node. Kubernetes uses the label node for its machines.
	labelSilent     = "tandem_node"
	labelSilentUUID = "tandem_node_uuid"
	// maxQueueLabels is how many names get series.
	// Limit (cluster): Queues that have metrics: the {} with the most runs. The others are only counted.
	maxQueueLabels = 1000
	// scrapeWait is how long a scrape waits for the dispatcher.
	scrapeWait = time.Second
)

var (
	metricQueueDispatcher = gauge("tandem_queue_dispatcher", "1 if a registrar serves the queue. Otherwise the other metrics of the queue are missing.")
	// Metric: 1 if the queue is in a state directory or a database. A registrar cannot tell whether that directory
	// outlives its pod.
	metricQueueLasts    = gauge("tandem_queue_lasts", "1 if the queue is in a state directory or a database.")
	metricQueueBytes    = gauge("tandem_queue_size_bytes", "How much room the waiting runs take.")
	metricQueueMaxBytes = gauge("tandem_queue_max_bytes", "The size at which further runs are refused.")
	metricQueueOmitted  = gauge("tandem_queue_names_omitted", "Names that have no series, because there are too many.")

	// Metric: 1 while runs are [on hold](history.md#runs-on-hold), with the latest cause. Otherwise it is missing.
	metricQueueHold = gauge("tandem_queue_hold", "1 while runs are on hold, with the latest cause.", "cause")

	metricQueueWaiting = gauge("tandem_queue_runs_waiting", "Queued runs that have not begun.", labelPool)
	// Metric: Waiting runs that need only a worker. The others are on hold, are not due, or wait for their group or batch.
	metricQueueReady   = gauge("tandem_queue_runs_ready", "Waiting runs that need only a worker.", labelPool)
	metricQueueLater   = gauge("tandem_queue_runs_later", "Waiting runs that are not due: they wait for a time, or for the end of other runs.", labelPool)
	metricQueueHeld    = gauge("tandem_queue_runs_held", "Waiting runs that are on hold, because they may have run already.", labelPool)
	metricQueueRunning = gauge("tandem_queue_runs_running", "Runs from the queue that nodes have now.", labelPool)
	// Metric: How long the oldest run has waited since it became due, even if it is not ready; 0 if none is due.
	metricQueueAge = gauge("tandem_queue_oldest_age_seconds", "How long the oldest run has waited; 0 if none waits.", labelPool)
	// Metric: Pools and other actors that have the name.
	metricQueueActors  = gauge("tandem_queue_actors", "Actors that have the name.", labelPool)
	metricQueueFailing = gauge("tandem_queue_failing_nodes", "Nodes whose runs fail where those of other nodes do not.", labelPool)
	metricQueueUnknown = gauge("tandem_queue_runs_unknown", "Running runs from the queue whose nodes do not answer.", labelPool)
	metricQueueBehind  = gauge("tandem_queue_runs_behind", "Waiting runs whose groups or batches are held up by unknown runs.", labelPool)

	metricFunctionWaiting = gauge("tandem_queue_function_runs_waiting", "Queued runs of a function that have not begun.", labelPool, "function")
	metricFunctionReady   = gauge("tandem_queue_function_runs_ready", "Waiting runs of a function that need only a worker.", labelPool, "function")
	metricFunctionLater   = gauge("tandem_queue_function_runs_later", "Waiting runs of a function that are not due.", labelPool, "function")
	metricFunctionRunning = gauge("tandem_queue_function_runs_running", "Runs of a function from the queue that nodes have now.", labelPool, "function")
	// Metric: How long the oldest run of a function has waited since it became due, even if it is not ready; 0 if none is due.
	metricFunctionAge = gauge("tandem_queue_function_oldest_age_seconds", "How long the oldest due run of a function has waited; 0 if none is due.", labelPool, "function")
	// Metric: The longest time for which a waiting run of a function has needed only a worker; 0 if none is ready. The [alert for long waits](monitoring.md#runs-that-wait-too-long) uses it.
	metricFunctionReadyAge = gauge("tandem_queue_function_oldest_ready_age_seconds", "How long the oldest ready run of a function has waited; 0 if none is ready.", labelPool, "function")

	metricUnknown      = gauge("tandem_runs_unknown", "Runs whose nodes do not answer, also those that were never queued.")
	metricSilentRuns   = gauge("tandem_silent_node_runs", "Unknown runs of a node that does not answer.", labelSilent, labelSilentUUID)
	metricSilentSettle = gauge("tandem_silent_node_settle_time_seconds", "When the last unknown run of that node becomes lost, in Unix time.", labelSilent, labelSilentUUID)
)

// collectQueue sends the metrics of the queue. It leaves out those that it does not know, because an autoscaler would
// believe a zero. To bound the number of series, only the actor names with the most runs get their own.
// Of the waiting runs, Ready ones need only a worker, Later ones are not due, Held ones
// need an operator's approval, and Behind ones wait for runs on nodes that do not answer. SettlesAt is when the last
// run of such a node counts as lost. Failing lists the nodes on which runs fail unusually often.
func (m *metrics) collectQueue(ctx context.Context, send func(d description, value float64, labels ...string)) {
	s, err := m.server.queue.status(ctx, scrapeWait)
	if errors.Is(err, queue.ErrNoQueue) {
		return
	}
	send(metricQueueDispatcher, oneIf(err == nil))
	if err != nil {
		return
	}
	send(metricQueueLasts, oneIf(s.IsDurable))
	send(metricQueueBytes, float64(s.Bytes))
	send(metricQueueMaxBytes, float64(s.MaxBytes))
	if s.Total().Held > 0 {
		send(metricQueueHold, 1, string(cmp.Or(s.Hold.Cause, queue.HoldUnknown)))
	}
	sendSchedules(send, s.Schedules)
	labeled := labeledQueues(s.Queues)
	send(metricQueueOmitted, float64(len(s.Queues)-len(labeled)))
	for _, q := range labeled {
		send(metricQueueWaiting, float64(q.Waiting), q.Actor)
		send(metricQueueReady, float64(q.Ready), q.Actor)
		send(metricQueueLater, float64(q.Later), q.Actor)
		send(metricQueueHeld, float64(q.Held), q.Actor)
		send(metricQueueRunning, float64(q.Running), q.Actor)
		send(metricQueueAge, q.Age(time.Now()).Seconds(), q.Actor)
		send(metricQueueActors, float64(q.Actors), q.Actor)
		send(metricQueueFailing, float64(len(q.Failing)), q.Actor)
		send(metricQueueUnknown, float64(q.Unknown), q.Actor)
		send(metricQueueBehind, float64(q.Behind), q.Actor)
		sendFunctions(send, &q)
	}
	send(metricUnknown, float64(s.Unknown))
	for _, n := range s.Silent {
		// Prometheus refuses labels that are not UTF-8.
		name := strings.ToValidUTF8(n.Node.Name, "?")
		send(metricSilentRuns, float64(n.Runs), name, n.Node.UUID.String())
		send(metricSilentSettle, float64(n.SettlesAt.Unix()), name, n.Node.UUID.String())
	}
}

// sendFunctions sends the runs of q by function. The dispatcher has bounded their number, and their names are valid
// labels.
func sendFunctions(send func(description, float64, ...string), q *queue.Queue) {
	now := time.Now()
	for _, f := range q.Functions {
		send(metricFunctionWaiting, float64(f.Waiting), q.Actor, f.Function)
		send(metricFunctionReady, float64(f.Ready), q.Actor, f.Function)
		send(metricFunctionLater, float64(f.Later), q.Actor, f.Function)
		send(metricFunctionRunning, float64(f.Running), q.Actor, f.Function)
		send(metricFunctionAge, f.Age(now).Seconds(), q.Actor, f.Function)
		send(metricFunctionReadyAge, f.ReadyAge(now).Seconds(), q.Actor, f.Function)
	}
}

// labeledQueues returns the queues that get series: those with the most runs, if their names are valid labels.
func labeledQueues(all []queue.Queue) []queue.Queue {
	valid := slices.DeleteFunc(slices.Clone(all), func(q queue.Queue) bool { return !utf8.ValidString(q.Actor) })
	slices.SortFunc(valid, func(a, b queue.Queue) int {
		return cmp.Or(cmp.Compare(b.Waiting+b.Running, a.Waiting+a.Running), cmp.Compare(a.Actor, b.Actor))
	})
	return valid[:min(len(valid), maxQueueLabels)]
}
