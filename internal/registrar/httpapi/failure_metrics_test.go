package httpapi

import (
	"context"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
)

func TestFailureMetrics_keepTextAsText(t *testing.T) {
	t.Parallel()
	const text, label = "x\"} 1\n\x1b\\", `"x\"} 1??\\?"`
	meter, schedules := outcomes.NewMeter(), &queue.FailingSchedules{Count: 2}
	var functions []outcomes.Function
	for _, name := range []string{text + "\xfe", text + "\xff"} {
		meter.Count(&journal.Run{Actor: identity.ActorID{Name: "p"}, Endpoint: name, Node: identity.NodeID{Name: "b"}, State: journal.RunFailed})
		functions = append(functions, outcomes.Function{Pool: "p", Name: name})
		schedules.Named = append(schedules.Named, queue.ScheduleState{ScheduleKey: queue.ScheduleKey{Owner: "o", Name: name}, Failures: 20})
	}
	_, body := newWorld(t, Config{
		Outcomes:         meter,
		FailingFunctions: func(context.Context) ([]outcomes.Function, error) { return functions, nil },
		Queue:            func(context.Context) (queue.Status, error) { return queue.Status{Schedules: schedules}, nil },
	}).get("GET", "/metrics")
	for _, line := range []string{
		`tandem_runs_ended_total{function=` + label + `,machine="b",outcome="error",tandem_pool="p"} 2`,
		`tandem_runs_ended_total{function=` + label + `,machine="b",outcome="ok",tandem_pool="p"} 0`,
		`tandem_function_failing{function=` + label + `,tandem_pool="p"} 1`, `tandem_functions_failing 2`,
		`tandem_schedule_failures{owner="o",schedule=` + label + `} 20`, `tandem_schedules_failing 2`,
	} {
		if !strings.Contains(body, "\n"+line+"\n") {
			t.Errorf("there is no %s", line)
		}
	}
}

func TestFailureMetrics_haveNoTotalThatIsUnknown(t *testing.T) {
	t.Parallel()
	fail := func(context.Context) ([]outcomes.Function, error) { return nil, context.DeadlineExceeded }
	m := &metrics{server: &Server{cfg: Config{Outcomes: outcomes.NewMeter(), FailingFunctions: fail}}}
	send := func(d description, _ float64, _ ...string) { t.Errorf("the scrape has %v", d) }
	m.collectOutcomes(t.Context(), send)
	sendSchedules(send, nil)
}
