package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

// withScans runs a test in virtual time, from ten seconds before the nightly job.
func withScans(t *testing.T, test func(t *testing.T, scans *cluster.Portal)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		<-time.After(3*time.Hour - 10*time.Second) // Virtual time begins at midnight.
		node := clustertest.New(t, clustertest.Options{Queue: true}).Node("a")
		check(t, spawn(t.Context(), node))
		test(t, node.Named("scans"))
	})
}

func TestSelfTest_runsAtNight(t *testing.T) {
	withScans(t, func(t *testing.T, scans *cluster.Portal) {
		<-time.After(20 * time.Second)
		schedules, err := SelfTest.Schedules(t.Context(), scans)
		check(t, err)
		run, err := SelfTest.FindRun(t.Context(), scans, schedules[0].LastRun)
		check(t, err)
		if info, err := run.Info(t.Context()); info.State != "ok" || info.Attempt != 2 {
			t.Errorf("got %+v, %v; want a success at the second attempt", info, err)
		}
	})
}

func TestRead_canBeScheduled(t *testing.T) {
	withScans(t, func(t *testing.T, scans *cluster.Portal) {
		ctx := t.Context()
		weekly := cluster.Schedule{Cron: "0 9 * * 1", Timezone: "Europe/Berlin"}
		check(t, Read.Schedule(ctx, scans, "report", "the weekly report", weekly)) // adds or replaces
		check(t, Read.PauseSchedule(ctx, scans, "report", true))
		run, err := Read.RunSchedule(ctx, scans, "report") // one tick, now
		check(t, err)
		check(t, Read.Unschedule(ctx, scans, "report")) // Its runs go on.
		if words, err := run.Wait(ctx); words != 3 {
			t.Errorf("got %d words, want 3: %v", words, err)
		}
	})
}

func TestIngest_retriesOnlyWhatMaySucceed(t *testing.T) {
	withScans(t, func(t *testing.T, scans *cluster.Portal) {
		run, err := Ingest.Queue(t.Context(), scans, []string{"clean", "smudge", "torn"}, cluster.RunOptions{Label: "upload"})
		check(t, err)
		if err := run.WaitTree(t.Context()); !errors.As(err, new(*cluster.RemoteError)) {
			t.Errorf("got %v, want the error of the torn page", err)
		}
		runs, err := run.Tree(t.Context())
		if len(runs) != 4 {
			t.Fatalf("got %+v, %v; want an upload with three pages", runs, err)
		}
		for _, r := range runs {
			if (r.Attempt == 2) != (r.Label == "page 2") || (r.State == "ok") == (r.Label == "page 3") {
				t.Errorf("%s is %s at attempt %d", r.Label, r.State, r.Attempt)
			}
		}
	})
}

func TestStop_namesTheUser(t *testing.T) {
	withScans(t, func(t *testing.T, scans *cluster.Portal) {
		ask := func(method, path, body string, result any) {
			w := httptest.NewRecorder()
			routes(scans).ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
			if err := json.Unmarshal(w.Body.Bytes(), result); err != nil {
				t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
			}
		}
		var id string
		ask(http.MethodPost, "/scans", strings.Repeat(strings.Repeat("word ", 100)+"\n", 6), &id)
		<-time.After(15 * time.Second) // Two pages are read, two are half read, and two wait.
		var runs []cluster.RunInfo
		ask(http.MethodPost, "/scans/"+id+"/stop?user=omar", "", &runs)
		ends := make(map[string]int)
		for _, r := range runs[1:] {
			ends[r.State+" "+r.Canceller.Name]++
		}
		if ends["ok "] != 2 || ends["canceled go/omar"] != 4 {
			t.Errorf("got %v, want two pages read, and four canceled by omar", ends)
		}
	})
}
