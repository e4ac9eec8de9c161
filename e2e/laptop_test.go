//go:build unix

package e2e_test

import (
	"bytes"
	"errors"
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

const laptopPools = `pools:
  sh:
    command: [sh, -c]
    protocol: lines
    workers: 3
    queue: 4
    env: {MARK: %s, TANDEM_KEYS: %q}
    accept: {env: [NAME], send: true, fetch: true}
  say: {command: [printf, '[%%s]\n'], protocol: lines, workers: 2}
`

// A user runs commands in a directory of their own, and reaches the cluster in one of the two ways.
type user struct {
	*testing.T
	cluster *runCluster
	env     []string
	dir     string
	flag    string // Names the cluster as env does.
}

// Each part runs for alice with only her token, and for alice with the node key.
func TestLongCommands_behaveTheSameJoinedAndThroughAGateway(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	o := newRunCluster(t)
	o.write("laptop.yaml", fmt.Sprintf(laptopPools, o.mark, o.path("keys")))
	start(t, o.env, "node", "run", "--name", "far", "--actor", "echo", "--config", o.path("laptop.yaml")).prints(3, `"actor registered"`)
	askUntil(t, "lists without a doubt, which a registrar has just after its start", func() bool {
		_, doubt, code := run(t, o.env, "node", "runs", "-o", "name")
		return doubt == "" && code == 0
	})
	for _, way := range []struct {
		name, flag string
		env        []string
	}{
		{"gateway", "--gateway=" + o.url, []string{"TANDEM_GATEWAY=" + o.url, "TANDEM_TOKEN=" + o.tokens["alice"]}},
		{"joined", "--join=" + o.registrar.NATS, []string{"TANDEM_KEYS=" + o.path("keys"), "TANDEM_CLUSTER=" + o.registrar.NATS}},
	} {
		for _, part := range []struct {
			name string
			test func(*user)
		}{
			{"programs", programsBehaveAsHere},
			{"Ctrl-C", interruptCancels},
			{"runs", runsOutliveTheCommand},
			{"parent", leafNamesFirstCanceller},
			{"each", eachRunsEveryLine},
			{"each with columns", eachSplitsColumns},
			{"each Ctrl-C", eachStopsAsOne},
			{"each -d", eachQueuesABatch},
			{"each again", eachSkipsSuccesses}, // It comes last, because a killed node leaves searches in doubt for a while.
		} {
			t.Run(way.name+"/"+part.name, func(t *testing.T) {
				dir := t.TempDir()
				part.test(&user{t, o, append(slices.Clone(way.env), "TANDEM_AS=alice", "XDG_STATE_HOME="+dir), dir, way.flag})
				testkit.Eventually(t, "the end of all processes", func() bool { return o.processes() == 0 })
			})
		}
	}
}

func (u *user) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(soon(u.T), filepath.Join(bin, "node"), args...)
	cmd.Dir, cmd.Env = u.dir, append(os.Environ(), u.env...)
	return cmd
}

// exits runs node, and fails unless it has that exit code and its standard error matches pattern, apart from a link.
// It returns the standard output.
func (u *user) exits(code int, pattern, stdin string, args ...string) string {
	u.Helper()
	var out, errOut bytes.Buffer
	cmd := u.command(args...)
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		u.Fatal(err)
	}
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile(pattern).MatchString(withoutLink(errOut.String())) {
		u.Fatalf("node %q exits %d, want %d and %s:\n%.2000s%.2000s", args, cmd.ProcessState.ExitCode(), code, pattern, &out, &errOut)
	}
	return out.String()
}

// start starts node.
func (u *user) start(args ...string) *program { return launch(u.T, u.env, u.command(args...)) }

func (u *user) equal(got, want string) {
	u.Helper()
	if got != want {
		u.Errorf("got %.500q, want %.500q", got, want)
	}
}

func (u *user) write(name, text string) {
	u.Helper()
	if err := os.WriteFile(filepath.Join(u.dir, name), []byte(text), 0o600); err != nil {
		u.Fatal(err)
	}
}

func (u *user) read(pattern string) string {
	names, _ := filepath.Glob(filepath.Join(u.dir, pattern))
	var all []byte
	for _, name := range names {
		text, _ := os.ReadFile(name)
		all = append(all, text...)
	}
	return string(all)
}

// explains waits until node explain says of id what matches pattern.
func (u *user) explains(id, pattern string) {
	u.Helper()
	var text []byte
	defer func() {
		if u.Failed() {
			u.Logf("%s", text)
		}
	}()
	askUntil(u.T, "an explanation like "+pattern, func() bool {
		text, _ = u.command("explain", id, u.flag).CombinedOutput()
		return regexp.MustCompile(pattern).Match(text)
	})
}

func programsBehaveAsHere(u *user) {
	noise := strings.Repeat("\x00\xff\r\né", 500_000)
	u.equal(u.exits(0, `^$`, noise, "exec", "sh", "-i", "--", "cat"), noise)
	u.equal(u.exits(3, `^err\n$`, "", "exec", "sh", "--", "printf %s $0; echo err >&2; exit 3", "caf\xe9"), "caf\xe9")
	u.equal(u.exits(0, `^$`, noise, "exec", "sh", "-i", "--", "head -c 2"), noise[:2])
	u.equal(u.exits(0, `^$`, "", "exec", "echo", "--json", `"hi"`), "hi\n")
	u.exits(137, `^error: sh: the program was ended by a signal: killed\n  hint: see how the job ended with: node explain`, "", "exec", "sh", "--", "kill -9 $$")
	u.exits(4, `error: sh: not done within 50ms\n`, "", "exec", "sh", "--timeout", "50ms", "--", "sleep 1000")
	if out := u.exits(4, `not done within`, "", "exec", "sh", "--kill", "--timeout", "200ms", "--", cleansUp); strings.Contains(out, "cleaned up") {
		u.Error("--kill has left time to clean up")
	}
	u.exits(3, `hint: list all actors`, "", "exec", "nobody")
	u.exits(3, `hint: name one of its endpoints`, "", "exec", "sh/none")
	u.exits(2, `hint: give an argument that fits`, "", "exec", "echo", "--json", "1")
	u.write("in", "text")
	u.exits(0, `^$`, "more", "exec", "sh", "-i", "--send", "in", "--fetch", "out", "--env", "NAME=x", "--", "(echo $NAME; cat in -) > out")
	u.equal(u.read("out"), "x\ntextmore")
}

// cleansUp is a script that says when it is ready for a cancel, and when it has got one.
const cleansUp = `trap 'echo cleaned up; exit 1' INT TERM; echo up; while :; do sleep 0.05; done`

func interruptCancels(u *user) {
	for _, flags := range [][]string{nil, {"--unattended", "1h"}} {
		p := u.start(slices.Concat([]string{"exec", "sh"}, flags, []string{"--", cleansUp})...)
		p.prints(1, `^up$`)
		code := p.stop(syscall.SIGINT)
		left := u.cluster.processes()
		if printed := p.printed(); code != 130 || left > 0 || !slices.Contains(printed, "cleaned up") {
			u.Errorf("%s: exit %d, %d processes, printed %q", flags, code, left, printed)
		}
	}
}

func runsOutliveTheCommand(u *user) {
	label := u.Name() + " é"
	fails := strings.TrimSpace(u.exits(0, `^$`, "typed\n", "exec", "sh", "-d", "-i", "--label", label, "--", "cat; echo err >&2; exit 7"))
	u.exits(7, `exit 7.*exit status 7`, "", "wait", fails)
	u.equal(u.exits(7, `^err\n$`, "", "attach", fails), "typed\n")
	var ids []string
	for range 2 {
		ids = append(ids, strings.TrimSpace(u.exits(0, `^$`, "", "exec", "sh", "--queue", "--label", label, "--", "sleep 1000")))
	}
	u.exits(4, `not ended within 10ms`, "", "wait", "--timeout", "10ms", ids[0])
	if out := u.exits(0, `^$`, "", "cancel", "--reason", "enough", ids[0], ids[1]); strings.Count(out, ": enough\n") != 2 {
		u.Errorf("cancel prints %q", out)
	}
	u.exits(1, `2 runs: 2 canceled\n$`, "", "wait", ids[0], ids[1])
	u.equal(u.exits(0, `^$`, "", "runs", "--label", label, "--state", "error", "--since", "1h", "-o", "name"), fails+"\n")
	u.equal(u.exits(0, `^$`, "", "runs", "--label", label, "--until", "1h", "-o", "name"), "")
}

func leafNamesFirstCanceller(u *user) {
	script := fmt.Sprintf(`env %s %s exec sh -- 'echo leaf $TANDEM_JOB_ID; sleep 1000'`, strings.Join(u.env, " "), filepath.Join(bin, "node"))
	p := u.start("exec", "sh", "--", "echo top $TANDEM_JOB_ID; "+script)
	top, leaf := p.prints(1, `^top (\S+)$`)[1], p.prints(1, `^leaf (\S+)$`)[1]
	u.cluster.exits(0, "canceled", "cancel", top, "--reason", "too expensive")
	p.wait()
	u.explains(leaf, `\ncanceled by carol: too expensive\n`)
}

func eachRunsEveryLine(u *user) {
	u.equal(u.exits(0, `^4 jobs in .*: 4 succeeded\nlogs: `, "\ufeffa b\r\n\r\né/x.y\r\na b\r\n$(id); '", "exec", "say", "--each", "-", "-k"), "[a b]\n[é/x.y]\n[a b]\n[$(id); ']\n")
	u.equal(u.exits(0, `2 succeeded`, "a\"b\nc\n", "exec", "echo", "--each", "-", "-k", "--json", `"{#}:{}"`), "1:a\"b\n2:c\n")
	var lines strings.Builder
	for i := range 40 {
		fmt.Fprintln(&lines, i)
	}
	// That is more than the pool runs and queues together.
	u.equal(u.exits(0, `40 succeeded`, lines.String(), "exec", "sh", "--each", "-", "-k", "-j", "20", "--", "echo $0"), lines.String())
	u.exits(9, `exit status 9.*\n.*1 succeeded, 1 failed, 1 not started`, "0\n9\n0\n", "exec", "sh", "--each", "-", "-j1", "--halt", "now,fail=1", "--", "exit $0")
	u.exits(1, `line 1, "1000": sh: not done within 50ms`, "1000", "exec", "sh", "--each", "-", "--timeout", "50ms", "--", "sleep $0")
	u.exits(0, `1 succeeded`, "a", "exec", "echo", "--each", "-", "--timeout", "1h", "--json", `"{}"`)
	u.exits(3, `^error: .*nobody`, "a\nb\n", "exec", "nobody", "--each", "-")
	u.write("a [1].txt", "a")
	u.write("b.txt", "b")
	u.exits(0, `2 succeeded`, "a [1].txt\nb.txt\n", "exec", "sh", "--each", "-", "--send", "{}", "--fetch", "{.}.up", "--env", "NAME={.}", "--", `tr a-z A-Z < "$NAME.txt" > "$NAME.up"`)
	u.equal(u.read("*.up"), "AB")
}

func eachSkipsSuccesses(u *user) {
	// The job "hang" waits for a file, and "fail" fails without it.
	script := fmt.Sprintf(`echo $0; while [ ! -e %s/go ]; do case $0 in hang) sleep 0.05;; fail) echo why >&2; exit 1;; *) break;; esac; done`, u.dir)
	args := []string{"exec", "sh", "--each", "list", "-k", "--", script}
	u.write("list", "a\nfail\nb\nhang\n")
	p := u.start(args...)
	p.prints(1, `^b$`)
	u.exits(1, `another command runs this batch`, "", args...)
	p.stop(syscall.SIGKILL)
	u.equal(u.read("tandem/batches/*/fail_*.err"), "why\ntandem: exit status 1\n")
	u.write("go", "")
	u.write("list", "new\nhang\nb\nfail\na\na\n")
	u.equal(u.exits(0, `4 succeeded, 2 skipped`, "", args...), "new\nhang\nfail\na\n")
	u.equal(u.read("tandem/batches/*/fail_*"), "fail\n")
	u.equal(u.exits(1, `(?s)nothing was run: 6 jobs.*--again`, "", args...), "")
	u.exits(0, `: 6 succeeded\n`, "", append(args, "{}", "changed")...)
	u.exits(0, `: 6 succeeded\n`, "", slices.Insert(args, 2, "--again")...)
}

func eachStopsAsOne(u *user) {
	u.write("list", strings.Repeat("x\n", 30))
	args := []string{"exec", "sh", "--each", "list", "--", "echo $TANDEM_JOB_ID; exec sleep 1000"}
	var ids []string
	running := func() bool {
		ids = strings.Fields(u.read("tandem/batches/*/*.out"))
		return len(ids) == 3 && u.cluster.processes() >= 3
	}
	p := u.start(args...)
	testkit.Eventually(u.T, "three jobs", running)
	if code := p.stop(syscall.SIGINT); code != 130 || u.cluster.processes() > 0 {
		u.Errorf("exit %d, %d processes, printed %q", code, u.cluster.processes(), p.printed())
	}
	for _, id := range ids[1:] {
		u.explains(ids[0], `(?s)\ncanceled by alice\S*: got signal interrupt\n.*canceled in run `+id[len(id)-8:])
	}
	if err := os.RemoveAll(filepath.Join(u.dir, "tandem")); err != nil {
		u.Fatal(err)
	}
	p = u.start(args...)
	testkit.Eventually(u.T, "three jobs", running)
	u.cluster.exits(0, "canceled", "cancel", "--by", "alice", "--reason", "enough")
	p.prints(1, `^error: canceled by carol: enough`)
	if p.wait() != 1 {
		u.Errorf("printed %q", p.printed())
	}
}

func eachQueuesABatch(u *user) {
	// There are more jobs than the pool runs and queues together.
	u.write("list", strings.Repeat("0\n", 10)+"5\n"+strings.Repeat("0\n", 9))
	args := []string{"exec", "sh", "--each", "list", "-d", "--", "exit $0"}
	batch := strings.TrimSpace(u.exits(0, `^20 jobs: 20 queued\n$`, "", args...))
	u.exits(5, `20 runs: 19 ok, 1 error\n$`, "", "wait", batch)
	if out := u.exits(0, `^$`, "", "runs", "--batch", batch, "--state", "failed"); !regexp.MustCompile(`^ID.*\n.*exit \$0.* 5.*\n$`).MatchString(out) {
		u.Errorf("the failed runs:\n%s", out)
	}
	u.exits(5, "", "", "wait", strings.TrimSpace(u.exits(0, `1 queued, 19 skipped`, "", args...)))

	args[len(args)-1] = "sleep 1000"
	batch = strings.TrimSpace(u.exits(0, `20 queued`, "", args...))
	testkit.Eventually(u.T, "busy workers", func() bool { return u.cluster.processes() >= 3 })
	// The call of an endpoint does not wait for a worker either.
	call := strings.TrimSpace(u.exits(0, `^$`, "", "exec", "sh", "--queue", "--json", `{"args": ["true"]}`))
	u.equal(u.exits(0, `0 queued, 20 skipped \(still`, "", args...), batch+"\n")
	u.equal(u.exits(0, `^$`, "", "cancel", batch), "canceled 20 runs of batch "+batch[len(batch)-8:]+"\n")
	u.exits(1, `20 runs: 20 canceled\n$`, "", "wait", batch)
	u.exits(0, `^$`, "", "wait", call)
}
