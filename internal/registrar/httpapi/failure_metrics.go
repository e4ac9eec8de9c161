package httpapi

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
)

// Limit (cluster): Vanished machines that metrics name: {}. The others are only counted.
const maxVanishedLabels = 1000

// Each list has a total, by which alert rules tell an empty list from one that is not known.
var (
	// Metric: [Runs that have ended](monitoring.md#failed-runs-and-vanished-machines). One registrar counts each, so take
	// the `sum`.
	metricRunsEnded = counter("tandem_runs_ended_total", "Runs that have ended. Add up those of all registrars.", labelPool, "function", "machine", "outcome")

	metricFunctionFailing  = gauge("tandem_function_failing", "1 for a function whose last three runs have failed.", labelPool, "function")
	metricFunctionsFailing = gauge("tandem_functions_failing", "Functions that keep failing. It is missing while the store does not answer.")
	metricScheduleFailures = gauge("tandem_schedule_failures", "Failed runs since the last success, for a schedule that keeps failing.", "owner", "schedule")
	metricSchedulesFailing = gauge("tandem_schedules_failing", "Schedules that keep failing. It is missing while no registrar serves the queue.")
	metricMachineVanished  = gauge("tandem_machine_vanished", "1 for a machine that is gone without having stopped in order.", "machine", "machine_id")
	metricMachinesVanished = gauge("tandem_machines_vanished", "Machines that have vanished. Only servers report it, and only while the store answers.")
)

// collectOutcomes sends the counts of ended runs, and the functions that keep failing. Outcomes without runs are sent as
// zero, because increase() misses the first sample of a series.
func (m *metrics) collectOutcomes(ctx context.Context, send func(description, float64, ...string)) {
	cfg := &m.server.cfg
	if cfg.Outcomes == nil {
		return
	}
	for key, counts := range cfg.Outcomes.Counts() {
		for i, state := range outcomes.States {
			send(metricRunsEnded, float64(counts[i]), key.Pool, key.Name, key.Machine, state)
		}
	}
	ctx, stop := context.WithTimeout(ctx, scrapeWait)
	defer stop()
	failing, err := cfg.FailingFunctions(ctx)
	if err != nil {
		return
	}
	send(metricFunctionsFailing, float64(len(failing)))
	series := make(pairSeries)
	for _, f := range failing {
		series.set(f.Pool, f.Name, 1)
	}
	series.sendAs(send, metricFunctionFailing)
}

// sendSchedules sends the schedules that keep failing. failing is nil if the dispatcher does not know them.
func sendSchedules(send func(description, float64, ...string), failing *queue.FailingSchedules) {
	if failing == nil {
		return
	}
	send(metricSchedulesFailing, float64(failing.Count))
	series := make(pairSeries)
	for _, s := range failing.Named {
		series.set(s.Owner, s.Name, s.Failures)
	}
	series.sendAs(send, metricScheduleFailures)
}

// collectMachines sends the machines that have vanished.
func (m *metrics) collectMachines(ctx context.Context, send func(description, float64, ...string)) {
	if m.server.cfg.Machines == nil {
		return
	}
	ctx, stop := context.WithTimeout(ctx, scrapeWait)
	defer stop()
	all, incomplete := m.server.cfg.Machines.List(ctx)
	if incomplete != nil {
		return
	}
	m.dropRemoved(all)
	vanished := slices.DeleteFunc(all, func(one machines.Machine) bool { return !one.Vanished })
	send(metricMachinesVanished, float64(len(vanished)))
	series := make(pairSeries)
	for _, one := range vanished[:min(len(vanished), maxVanishedLabels)] {
		series.set(one.Name, one.ID, 1)
	}
	series.sendAs(send, metricMachineVanished)
}

// dropRemoved ends the series of the nodes that neither run nor belong to a listed machine.
func (m *metrics) dropRemoved(listed []machines.Machine) {
	cfg := &m.server.cfg
	if cfg.Outcomes == nil {
		return
	}
	names := make(map[string]bool)
	for _, one := range listed {
		for _, n := range one.Nodes {
			names[outcomes.Label(n.Name)] = true
		}
	}
	for _, n := range cfg.Registrar.Nodes() {
		if n.State != discovery.StateEvicted {
			names[outcomes.Label(n.Node.Name)] = true
		}
	}
	cfg.Outcomes.Retain(names)
}

// A pairSeries has the values of a metric with two labels of users' text. A label that is not UTF-8 would fail the
// scrape, and so would two series whose repaired labels are equal.
type pairSeries map[[2]string]int

func (s pairSeries) set(first, second string, value int) {
	s[[2]string{outcomes.Label(first), outcomes.Label(second)}] = value
}

func (s pairSeries) sendAs(send func(description, float64, ...string), d description) {
	for labels, value := range s {
		send(d, float64(value), labels[:]...)
	}
}
