// Command gotasks is the Go side of TestLongHistory. It is a service whose endpoint records its work in the logbook. With
// --relay, it is a client of that endpoint, which the test steers by HTTP from another network namespace.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
	"github.com/tandem-actors/tandem/worker"
)

const (
	actor = "go-task"
	work  = cluster.Func[task, string]("run") // It returns the label.
)

// A task has the arguments of taskScript in the test.
type task struct {
	Label    string
	Lines    int // how long it works, in tenths of a second
	Failures int // how many attempts fail
	Depth    int // how many generations of runs are below it
}

func main() {
	var m machine
	flag.StringVar(&m.dir, "dir", "", "directory with the logbook")
	flag.StringVar(&m.host, "host", "", "name of the machine in the logbook")
	addr := flag.String("relay", "", "host:port at which to take requests for a client, instead")
	flag.BoolVar(&m.hasTerms, "terms", false, "also run entities and a singleton")
	flag.Parse()
	if *addr != "" {
		log.Fatal(serveRelay(*addr))
	}
	cfg := cluster.FromEnv()
	if m.hasTerms {
		cfg.Kinds = []cluster.Kind{{Name: "guest", Allow: cluster.AllowAll, Serve: m.serveGuest, Idle: time.Second}}
	}
	service.Main(cfg, m.setUp)
}

// A machine runs tasks.
type machine struct {
	dir, host string
	hasTerms  bool
	logbook   *os.File
	terms     *os.File
	tasks     *cluster.Portal
}

func (m *machine) setUp(ctx context.Context, node *cluster.Node) (err error) {
	m.tasks = node.Named(actor)
	if m.logbook, err = os.OpenFile(filepath.Join(m.dir, "logbook"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		return err
	}
	if m.hasTerms {
		if err := m.startTerms(ctx, node); err != nil {
			return err
		}
	}
	defaults := cluster.RunOptions{RetryOn: "error,drained,lost", RetryDelay: 100 * time.Millisecond}
	if _, err = node.Spawn(ctx, actor, work.Serve(m.run).WithLimit(4).WithPrefetch(true).WithDefaults(defaults)); err == nil {
		fmt.Println("ready")
	}
	return err
}

func (m *machine) note(what, id string) {
	if _, err := fmt.Fprintln(m.logbook, what, id, time.Now().UnixMicro()); err != nil {
		log.Fatal(err)
	}
}

// isOver reports whether the faults have ended. Tasks then hurry.
func (m *machine) isOver() bool {
	_, err := os.Stat(filepath.Join(m.dir, "over"))
	return err == nil
}

// run is one attempt. It queues one child as it begins, and one as it ends, also after a cancel.
func (m *machine) run(ctx context.Context, t task) (string, error) {
	job := worker.JobOf(ctx)
	id := fmt.Sprintf("%s/%s/%d/%s", t.Label, worker.InfoOf(ctx).ID, job.Attempt, m.host)
	if job.After != nil {
		m.note("after-"+job.After.State, t.Label)
	}
	m.note("start", id)
	fails := job.Attempt <= t.Failures
	if t.Depth > 0 && !fails && !m.isOver() {
		m.queueChild(ctx, t, "first", t.Depth%2)
		defer m.queueChild(context.WithoutCancel(ctx), t, "last", 0)
	}
	for i := 0; i < t.Lines && !m.isOver(); i++ {
		select {
		case <-ctx.Done():
			m.note("signal", id)
			return "", context.Cause(ctx)
		case <-time.After(100 * time.Millisecond):
			m.note("work", id)
		}
	}
	m.note("end", id)
	if fails {
		return "", errors.New("this attempt is meant to fail")
	}
	return t.Label, nil
}

func (m *machine) queueChild(ctx context.Context, parent task, name string, failures int) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // A canceled handler is overdue after 3 seconds.
	defer cancel()
	job := worker.JobOf(ctx)
	child := task{Label: fmt.Sprint(parent.Label, job.Attempt, name, "."), Lines: 5, Failures: failures, Depth: parent.Depth - 1}
	if _, err := work.Queue(ctx, m.tasks, child, cluster.RunOptions{Label: child.Label, Retries: job.Retries}); err != nil {
		log.Printf("queue %s: %v", child.Label, err)
		return
	}
	m.note("answer202", child.Label)
}
