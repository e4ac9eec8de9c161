//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A loneTandem is tandem in a folder without any other program. It is called through a link with the name td.
type loneTandem struct {
	*testing.T
	dir string
	env []string
}

func newLoneTandem(t *testing.T, settings string) *loneTandem {
	t.Helper()
	l := &loneTandem{T: t, dir: filepath.Join(bin, strings.ReplaceAll(t.Name(), "/", "-"))}
	succeed(t, os.Mkdir(l.dir, 0o700))
	t.Cleanup(func() { succeed(t, os.RemoveAll(l.dir)) })
	succeed(t, os.Link(filepath.Join(bin, "tandem"), filepath.Join(l.dir, "tandem")))
	succeed(t, os.Symlink("tandem", filepath.Join(l.dir, "td")))
	succeed(t, os.WriteFile(filepath.Join(l.dir, "node.yaml"), []byte(settings), 0o600))
	return l
}

func (l *loneTandem) start(args ...string) *program {
	l.Helper()
	return launch(l.T, l.env, exec.Command(filepath.Join(l.dir, "td"), args...))
}

// expect runs a command, checks its exit code and that its two outputs match pattern, and returns the first.
func (l *loneTandem) expect(code int, pattern string, args ...string) string {
	l.Helper()
	out, errOut, got := l.run(args...)
	if got != code || !regexp.MustCompile(pattern).MatchString(out+errOut) {
		l.Fatalf("td %q exits %d and prints %q and %q, want %d and %q", args, got, out, errOut, code, pattern)
	}
	return strings.TrimSpace(out)
}

// await runs a command until its standard output matches pattern, and returns the groups.
func (l *loneTandem) await(pattern string, args ...string) (groups []string) {
	l.Helper()
	testkit.Retry(l, func() error {
		out, errOut, _ := l.run(args...)
		if groups = regexp.MustCompile(pattern).FindStringSubmatch(out); groups == nil {
			return fmt.Errorf("td %q prints %q and %q, want %q", args, out, errOut, pattern)
		}
		return nil
	})
	return groups
}

func (l *loneTandem) run(args ...string) (stdout, stderr string, code int) {
	l.Helper()
	return run(l.T, l.env, filepath.Join(filepath.Base(l.dir), "td"), args...)
}

// startLocal starts a cluster. It returns the flags for the two ways into it.
func (l *loneTandem) startLocal() (local *program, ways []string) {
	l.Helper()
	local = l.start("local", "--nodes=1", "--config", filepath.Join(l.dir, "node.yaml"))
	join := local.prints(1, `export TANDEM_CLUSTER=(\S+)`)[1]
	l.env = []string{"TANDEM_CLUSTER=" + join, local.prints(1, `export (REGISTRAR_ADDR=\S+)`)[1]}
	local.prints(1, `actor registered  sh`)
	return local, []string{"--nats=" + join, "--gateway=" + local.prints(1, `export TANDEM_GATEWAY=(\S+)`)[1]}
}

const shellPool = "pools: {sh: {command: [sh, -c], protocol: lines, workers: 1}}"

func TestTandem_worksAloneUnderAnyName(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, shellPool)
	local, ways := l.startLocal()
	local.prints(1, `/td actors +#`)
	local.prints(1, `/td exec sh +#`)
	l.expect(0, `\nsh `, "actors")
	for _, way := range ways {
		l.expect(3, `with: td actors\n`, "exec", way, "nothing")
		l.expect(0, `^tandem cancel\n$`, "exec", way, "sh", "--", "echo tandem cancel")
	}
	job := l.start("exec", "sh", "--", "sleep 600 & echo pid $!; wait")
	pid := number(t, job.prints(1, `^pid (\d+)$`)[1])
	local.stop(syscall.SIGKILL)
	testkit.Eventually(t, "the end of the job's child", func() bool { return !alive(pid) })
}

func TestTandem_passesItsNameToItsNodes(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "pools: {broken: {command: [sh, -c, exit, tandem, cancel]}}")
	l.expect(1, `hint: find out why with: td worker check sh -c exit tandem cancel\n`, "local", "--nodes=1", "--config", filepath.Join(l.dir, "node.yaml"))
}

func TestLongTandem_showsWhatRunsAndWaits(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	l := newLoneTandem(t, shellPool)
	_, ways := l.startLocal()
	failed := l.expect(0, "", "exec", "-d", "sh", "--", "echo failed; exit 7")
	first := l.expect(0, "", "exec", "-d", "--as=ann", "sh", "--", "seq 3; sleep 600")
	waiting := l.start("exec", ways[1], "--as=bob", "sh", "--", "echo begun; sleep 600")
	job := l.await(`(?m)^(\w{8}) +job +sh +bob .* waiting `, "ps")[1]
	queued := l.expect(0, "", "exec", "--queue", "--as=cy", "sh", "--", "true")
	testkit.Eventually(t, "lists without a doubt, which a registrar has just after its start", func() bool {
		_, doubt, _ := l.run("ps", "-o", "name")
		return doubt == ""
	})
	short := func(id string) string { return id[len(id)-8:] }
	for _, way := range ways {
		l.await(`^ID .*\n`+short(first)+` +run +sh +ann +node-1 .* running .*\n`+job+` .* waiting .*\n`+short(queued)+` +run +sh +cy .* queued .*\n$`, "ps", way)
		l.expect(0, "^"+queued+"\n$", "ps", way, "-o", "name", "--by=cy")
		l.expect(0, "^"+first+"\nthere are more than these 1;", "ps", way, "-o", "name", "--limit=1")
		l.await(`^1\n2\n3\n$`, "logs", way, first)
		l.expect(0, `^3\n$`, "logs", way, "-n", "1", short(first))
		l.expect(0, `^failed\n$`, "logs", way, "-f", failed)
		l.expect(3, job+` is not a run: .*\n  hint: start work with td exec -d`, "logs", way, job)
		l.await(`^searcher\nsh\n:`, "__complete", "exec", way, "s")
		l.await(`^`+job+`\tsh, waiting\n:`, "__complete", "cancel", way, job[:7])
		l.await(`^`+short(failed)+`\tsh, error\n:`, "__complete", "logs", way, short(failed)[:7])
	}
	follow := l.start("logs", "-f", first)
	follow.prints(1, `^3$`)
	l.expect(0, "", "cancel", queued, first, "--reason=tandem cancel")
	follow.prints(1, `canceled by .*: tandem cancel$`)
	if follow.wait() != 0 {
		t.Error("logs -f fails because the run was canceled")
	}
	waiting.prints(1, `^begun$`)
	l.await(`^ID .*\n`+job+` +job +sh +bob +node-1 .* running .*\n$`, "ps")
	l.await(` `+job+` `, "top")
	l.expect(0, "", "cancel", job)
	var list struct{ Jobs []any }
	succeed(t, json.Unmarshal([]byte(l.expect(0, "", "ps", "-o", "json")), &list))
	if list.Jobs == nil || len(list.Jobs) > 0 {
		t.Errorf("after the cancels, ps lists %#v", list.Jobs)
	}
}

func TestTandem_completesNothingWithoutACluster(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"--nats=nats://", "--gateway=http://"} {
		out, errOut, code := run(t, nil, "tandem", "__complete", "cancel", way+testkit.FreeAddr(t), "")
		if lines := slices.Collect(strings.Lines(errOut)); code != 0 || !strings.HasPrefix(out, ":") || len(lines) != 1 { // Cobra prints one line.
			t.Errorf("with %s, completion exits %d and prints %q and %q", way, code, out, errOut)
		}
	}
}

// The id that ps shows for a waiting job of a joined command cancels it, also after the job has begun.
func TestTandem_cancelsAJoinedJobByItsFirstID(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, shellPool)
	l.startLocal()
	first := l.expect(0, "", "exec", "-d", "sh", "--", "sleep 600")
	wait := func(owner string) (*program, string) {
		p := l.start("exec", "--as="+owner, "sh", "--", "echo begun; sleep 600")
		return p, l.await(`(?m)^(\w{8}) +job +sh +`+owner+` .* waiting `, "ps")[1]
	}
	waiting, id := wait("bob")
	l.expect(0, id, "cancel", id, "--as=ann", "--reason=later")
	waiting.prints(1, `^error: canceled by ann: later$`)
	l.await(`ann.*later`, "explain", id)

	second, id := wait("cy")
	l.expect(0, "", "cancel", first)
	second.prints(1, `^begun$`)
	third, _ := wait("dan")
	l.expect(0, id, "cancel", id, "--as=ann", "--reason=enough")
	second.prints(1, `^error: canceled by ann: enough`)

	third.prints(1, `^begun$`)
	l.expect(0, `^canceled [^\n]*\n$`, "cancel", "--by=dan", "--as=ann") // It counts once.
}
