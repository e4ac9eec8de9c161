package clustertest_test

import (
	"context"
	"errors"
	"log"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/worker"
)

func TestSchedule_tellsItsJobsOfEachSecondAndIsListedInPages(t *testing.T) {
	inShop(t, func(s *shop) {
		jobs, to := make(chan *worker.Job, 100), s.front.Named("shop")
		s.spawn(s.back, grind.Serve(func(ctx context.Context, _ int) (int, error) {
			jobs <- worker.JobOf(ctx)
			return 0, nil
		}))
		s.must(grind.Schedule(s.Context(), to, "quick", 0, cluster.Schedule{Cron: "58-1 * * * * *", Overlap: "wait"}))
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(90 * time.Second)))
		for len(jobs) > 4 {
			<-jobs
		}
		if len(jobs) != 4 {
			s.Fatalf("%d jobs have run, want 4", len(jobs))
		}
		for _, second := range []int{58, 59, 0, 1} {
			if j := <-jobs; j.Function != "grind" || j.Tick.Second() != second {
				s.Errorf("the job has the function %q and the tick %v, want the second %d", j.Function, j.Tick, second)
			}
		}
		const more = 41
		for i := range more {
			s.must(grind.Schedule(s.Context(), to, strconv.Itoa(i), i, cluster.Schedule{Cron: "@yearly"}))
		}
		if got := len(s.schedules()); got != more+1 {
			s.Errorf("%d schedules are listed, want %d", got, more+1)
		}
	})
}

func TestSchedule_keepsUniqueAndExpiresIn(t *testing.T) {
	inShop(t, func(s *shop) {
		yearly := cluster.Schedule{Cron: "@yearly", Options: cluster.RunOptions{Unique: "u", ExpiresIn: time.Minute}}
		s.spawn(s.back, grind.Serve(func(context.Context, int) (int, error) { return 0, nil }).WithSchedule(yearly))
		s.must(grind.Schedule(s.Context(), s.front.Named("shop"), "added", 0, yearly))
		time.Sleep(5 * time.Second)
		all := s.schedules()
		if len(all) != 2 {
			s.Fatalf("the schedules are %+v, want two", all)
		}
		for _, info := range all {
			if o := info.Schedule.Options; o.Unique != "u" || o.ExpiresIn != time.Minute {
				s.Errorf("%s has the options %+v", info.Name, o)
			}
		}
		yearly.Overlap = "replace"
		if err := grind.Schedule(s.Context(), s.front.Named("shop"), "added", 0, yearly); !errors.Is(err, cluster.ErrMisuse) {
			s.Errorf("with replace, the error is %v, want ErrMisuse", err)
		}
	})
}

func TestSchedule_refusesATypoWhileItsActorWorks(t *testing.T) {
	inShop(t, func(s *shop) {
		typo, to := cluster.Schedule{Cron: "0, 30 * * * *"}, s.front.Named("shop")
		s.spawn(s.back, grind.Serve(s.work).WithSchedule(typo))
		if err := grind.Schedule(s.Context(), to, "added", 0, typo); !errors.Is(err, cluster.ErrMisuse) {
			s.Errorf("Schedule returns %v", err)
		}
		_, err := grind.Call(s.Context(), to, 0)
		s.must(err)
		time.Sleep(time.Minute)
		if all := s.schedules(); len(all) != 0 {
			s.Errorf("the schedules are %+v, want none", all)
		}
	})
}

// It is not parallel, because it takes the output of the default logger.
func TestSchedule_warnsOfATypoWithoutALogger(t *testing.T) {
	var out strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&out)
	clustertest.WithBareNodes(t, func(t *testing.T, c *clustertest.Cluster) {
		s := &shop{T: t, Cluster: c}
		s.spawn(c.Node("managed"), grind.Serve(s.work).WithSchedule(cluster.Schedule{Cron: "0 9, 17 * * *"}))
	})
	if got := out.String(); !strings.Contains(got, "schedule has a typo") || !strings.Contains(got, "0 9,17 * * *") {
		t.Errorf("the default logger has %q, want the typo and what was meant", got)
	}
}
