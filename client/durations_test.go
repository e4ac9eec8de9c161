//go:build unix

package client_test

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestDuration_reachesAWorkerAsTextOnEveryPath(t *testing.T) {
	t.Parallel()
	python, err := exec.LookPath(cmp.Or(os.Getenv("PYTHON"), "python3"))
	if err != nil {
		t.Skip(err)
	}
	const source = `import json, worker
seen = []
def label(job, arg): return job._format + " " + json.dumps(arg, sort_keys=True)
def note(job, arg): seen.append(label(job, arg))
def noted(job, arg): return seen.pop(0)
worker.serve(label, note, noted)`
	const label, note = cluster.Func[any, string]("label"), cluster.Func[any, cluster.None]("note")
	const noted = cluster.Func[cluster.None, string]("noted")
	w, env := newWorld(t), map[string]string{"PYTHONPATH": must(filepath.Abs("../worker"))(t)}
	workers := must(pool.Start(testkit.Soon(t), pool.Config{Command: []string{python, "-Bc", source}, Env: env, Workers: 1}, nil))(t)
	t.Cleanup(func() { wantIs(t, workers.Close(context.Background()), nil) })
	must(w.Node().Spawn(t.Context(), "labels", workers.Endpoints()...))(t)

	cases := []struct {
		arg  any
		want string
	}{
		{map[string]int{"wait": 3000}, `go {"wait": 3000}`},
		{struct{ Wait time.Duration }{3000}, `go {"Wait": "PT0.000003S"}`},
		{map[string]any{"wait": []any{time.Second}, "seconds": 3000}, `go {"seconds": 3000, "wait": ["PT1S"]}`},
	}
	for name, p := range map[string]*cluster.Portal{
		"in-process": w.Node().Named("labels"), "other-node": w.machine(t, "").Named("labels"), "https": w.client(t, "web").Named("labels"),
	} {
		for _, c := range cases {
			ctx := testkit.Soon(t)
			wantIs(t, label.Schedule(ctx, p, name, c.arg, cluster.Schedule{Cron: "@every 100h"}), nil)
			for way, got := range map[string]string{
				"call":     must(label.Call(ctx, p, c.arg))(t),
				"queue":    must(outcome(t, label, p, c.arg, options{Timeout: time.Hour}))(t),
				"schedule": must(must(label.RunSchedule(ctx, p, name))(t).Wait(ctx))(t),
			} {
				if got != c.want {
					t.Errorf("%s, %s of %#v: got %q, want %q", name, way, c.arg, got, c.want)
				}
			}
		}
		if name == "https" {
			continue
		}
		for _, c := range cases {
			wantIs(t, note.Send(t.Context(), p, c.arg), nil)
		}
		for _, c := range cases {
			equal(t, must(noted.Call(testkit.Soon(t), p, cluster.None{}))(t), c.want)
		}
	}
}
