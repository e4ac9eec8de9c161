package remote

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/codec/meaning"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// queueAsRelease07 queues j as a joined command of release 0.7.0 has done.
func queueAsRelease07(t *testing.T, n *cluster.Node, j Job) {
	t.Helper()
	sum := func(kind string, argument []byte) journal.Hash {
		return sha256.Sum256(fmt.Appendf([]byte(kind), "%q %q %q %q %q %q", j.Actor, j.Endpoint, j.Args, argument, j.Env, j.Dir))
	}
	hashes := queue.RequestHashes{sum("", j.JSON)}
	if meant, ok := meaning.OfJSON(j.JSON); ok {
		hashes = append(hashes, sum("value ", meant[:]))
	}
	w := (&execution{Job: j}).work()
	w.SetID(j.ChosenID, hashes, true)
	ctx := n.Internal(door.Key{}).As(testkit.Soon(t), n.ID().Name, j.ChosenID)
	if _, end := (runs.Starter{Node: n}).QueueJob(ctx, w); end.Err != nil {
		t.Fatal(end.Err)
	}
}

func TestExec_repeatsARunOfRelease07(t *testing.T) {
	t.Parallel()
	ann, far := serveRuns(t, echo)
	must.Get(far.Spawn(testkit.Soon(t), "sh", job.ExecOf("run").Serve(nil)))
	for name, change := range map[string]func(j *Job){
		"json":     func(j *Job) { j.JSON = value.JSON(`{"a":1,"b":2}`) },
		"endpoint": func(j *Job) { j.Endpoint = "run" },
		"nothing":  func(j *Job) { j.JSON = nil },
		"words":    func(j *Job) { useWords(j, "a", "<b>") },
		"program": func(j *Job) {
			useWords(j, "a")
			j.Actor, j.Delay = "sh", time.Hour
			j.Env, j.Dir = map[string]string{"A": "b"}, "dir"
		},
	} {
		j := queuedJob()
		j.ChosenID = identity.New()
		change(&j)
		queueAsRelease07(t, ann, j)
		if name == "json" {
			j.JSON = value.JSON(`{"b":2,"a":1}`)
		}
		if got, err := Exec(testkit.Soon(t), Joined(ann), j); err != nil || got.ID != j.ChosenID {
			t.Errorf("%s: the repeat gets %v, %v", name, got.ID, err)
		}
		wantReused(t, name+" of another owner", far, j)
		j.JSON, j.Args = value.JSON("7"), []string{"other"}
		wantReused(t, name+" with another argument", ann, j)
	}
}

// The hash of release 0.7.0 lacks the options, so a new run must not have it.
func TestExec_refusesARepeatWithOtherOptions(t *testing.T) {
	t.Parallel()
	ann, _ := serveRuns(t, echo)
	j := queuedJob()
	j.ChosenID = identity.New()
	must.Get(Exec(testkit.Soon(t), Joined(ann), j))
	j.Priority = 1
	wantReused(t, "another priority", ann, j)
}

func useWords(j *Job, args ...string) {
	j.JSON = nil
	j.Program, j.Args = true, args
}

func wantReused(t *testing.T, what string, n *cluster.Node, j Job) {
	t.Helper()
	if _, err := Exec(testkit.Soon(t), Joined(n), j); !hasCode(err, api.CodeIDReused) {
		t.Errorf("%s: got %v", what, err)
	}
}
