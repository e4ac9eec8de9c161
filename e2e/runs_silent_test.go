//go:build unix

package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// gatedPool lacks the number of its workers. Its jobs note that they have begun, and end when the file "go" exists.
const gatedPool = `pools:
  gated: {command: [sh, -c, 'echo $1 >>begun; until [ -e go ]; do sleep 0.1; done', sh], dir: ., protocol: lines, workers: %d}
`

// A stalled is a cluster whose only worker node is frozen and evicted. It has all jobs of a batch running.
type stalled struct {
	*runCluster
	work  *program
	batch string
}

// newStalled queues the batch with these flags.
func newStalled(t *testing.T, jobs string, flags ...string) *stalled {
	s := &stalled{runCluster: newRunCluster(t)}
	count := len(strings.Fields(jobs))
	s.write("gated.yaml", fmt.Sprintf(gatedPool, count))
	s.write("list", jobs)
	s.work = s.gatedWorker("work")
	out, _, _ := run(t, s.env, "node", s.each(flags...)...)
	s.batch = strings.TrimSpace(out)
	askUntil(t, "the jobs", func() bool { return len(strings.Fields(s.begun())) == count && len(s.ids("running")) == count })
	s.work.signal(syscall.SIGSTOP)
	t.Cleanup(func() { _ = s.work.cmd.Process.Signal(syscall.SIGCONT) })
	askUntil(t, "the eviction", func() bool {
		out, _, _ := run(t, s.env, "registrar", "nodes")
		return strings.Contains(out, "evicted")
	})
	return s
}

func (s *stalled) gatedWorker(name string) *program {
	p := start(s.T, s.env, "node", "run", "--name", name, "--config", s.path("gated.yaml"), "--drain-grace", "100ms")
	p.prints(1, `"actor registered"`)
	return p
}

// each returns the arguments of the command that queues the batch.
func (s *stalled) each(more ...string) []string {
	return append([]string{"exec", "gated", "--each", s.path("list"), "-d", "--as", "alice", "--results", s.path("results")}, more...)
}

func (s *stalled) begun() string {
	data, _ := os.ReadFile(s.path("begun")) // It is missing until a job has begun.
	return strings.Join(strings.Fields(string(data)), " ")
}

// ids returns the runs in a state, the newest first.
func (s *stalled) ids(state string) []string {
	out, _, _ := run(s.T, s.env, "node", "runs", "--batch", s.batch, "--state", state, "-o", "name")
	return strings.Fields(out)
}

func TestLongRuns_onASilentNodeAreNotOver(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newStalled(t, "a\nb\nc\n")
	waiting := start(t, s.env, "node", "wait", s.batch)
	waiting.prints(1, `its node work does not answer; still waiting`)
	ids := s.ids("unknown")
	if len(ids) != 3 {
		t.Fatalf("these runs are unknown: %v", ids)
	}
	if status, text := s.answer("alice", "GET", s.url+"/v1/runs/"+ids[0]+"?wait=100ms", ""); status != http.StatusOK || !strings.Contains(text, `"state":"unknown"`) || strings.Contains(text, `"ended"`) {
		t.Errorf("the gateway says %d: %s", status, text)
	}
	s.exits(cli.Unreachable, "does not answer", "attach", ids[0], "--no-follow")
	s.exits(cli.OK, "unknown", "explain", ids[0])
	const notice = `node work is silent: .* will be settled by .*tandem evict --dead [0-9a-f-]{36} `
	waiting.prints(1, notice)
	for _, args := range [][]string{{"queue"}, {"runs"}, {"batch", s.batch}, {"explain", ids[0]}, {"explain", s.batch}} {
		askUntil(t, args[0]+" names the node, the time and the command", func() bool {
			out, errOut, _ := run(t, s.env, "node", args...)
			return regexp.MustCompile(notice).MatchString(out + errOut)
		})
	}
	s.gatedWorker("other")
	s.exits(cli.Unreachable, "--rerun-unknown", s.each()...)

	s.work.signal(syscall.SIGCONT)
	s.write("go", "")
	if code := waiting.wait(); code != 0 || len(s.begun()) != len("a b c") {
		t.Errorf("node wait exits with %d, and these jobs have begun: %s", code, s.begun())
	}
}

// Each entrance cancels one run. The last cancel covers them all, so the reasons show whether the others were kept.
func TestLongRuns_getTheirCancelsWhenTheirNodeIsBack(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newStalled(t, "a\nb\nc\nd\ne\nf\n")
	ids := s.ids("unknown")
	if len(ids) != 6 {
		t.Fatalf("these runs are unknown: %v", ids)
	}
	const kept = "the cancel is kept"
	request := func(who, url string) {
		if status, text := s.answer(who, "DELETE", url, ""); status < 500 || !strings.Contains(text, kept) {
			t.Errorf("DELETE %s: %d, %s", url, status, text)
		}
	}
	var wg sync.WaitGroup
	for i, cancel := range []func(id string){
		func(id string) { s.exits(cli.Unreachable, kept, "cancel", id, "--reason", id) },
		func(id string) {
			s.exits(cli.Unreachable, kept, "cancel", id, "--reason", id, "--gateway", s.url, "--token-file", s.path("alice"))
		},
		func(id string) { request("alice", s.url+"/v1/runs/"+id+"?reason="+id) },
		func(id string) { request("alice", s.url+"/v1/contexts/"+id+"?reason="+id) },
		func(id string) { request("bob", s.registrar.HTTP+"/v1/contexts/"+id+"?reason="+id) },
	} {
		wg.Go(func() { cancel(ids[i]) })
	}
	wg.Wait()
	if status, text := s.answer("agents", "DELETE", s.url+"/v1/contexts/"+ids[5], ""); status < 400 || strings.Contains(text, kept) {
		t.Errorf("another owner gets %d: %s", status, text)
	}
	s.exits(cli.Unreachable, kept, "cancel", "--by", "alice", "--reason", "all")

	begun := s.begun()
	s.work.signal(syscall.SIGCONT)
	s.exits(cli.Failed, "6 runs: 6 canceled", "wait", s.batch)
	for _, id := range ids[:5] {
		s.exits(cli.Failed, ": "+id, "wait", id)
	}
	if s.begun() != begun {
		t.Errorf("these jobs have begun: %s", s.begun())
	}
}

func TestLongRuns_onASilentNodeRunAgainOnRequest(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newStalled(t, "a\nb\nc\n", "--at-most-once")
	s.gatedWorker("other")
	s.exits(cli.OK, "3 queued", s.each("--rerun-unknown")...)
	declare := func(node string, want cli.Code, text string) {
		t.Helper()
		out, errOut, code := run(t, s.env, "registrar", "declare-dead", "--node", node, "--reason", "it is off", "--token-file", s.path("bob"))
		if code != int(want) || !strings.Contains(out+errOut, text) {
			t.Errorf("registrar declare-dead --node %s exits with %d: %s%s", node, code, out, errOut)
		}
	}
	declare("nobody", cli.NotFound, "--state unknown")
	declare("other", cli.Failed, "it is not dead")
	declare("work", cli.OK, "work")
	s.exits(cli.Failed, "3 runs: 3 lost", "wait", s.batch)

	s.work.signal(syscall.SIGCONT)
	s.work.prints(1, `"run ended".*canceled`)
	s.write("go", "")
	askUntil(t, "the end of all runs", func() bool {
		out, _, _ := run(t, s.env, "node", "runs", "--active", "-o", "name")
		return out == ""
	})
	if len(s.begun()) != len("a a b b c c") || len(s.ids("lost")) != 3 {
		t.Errorf("these jobs have begun: %s; these runs are lost: %v", s.begun(), s.ids("lost"))
	}
}
