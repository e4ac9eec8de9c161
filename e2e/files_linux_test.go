package e2e_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

const filePools = `pools:
  go:
    command: [go]
    protocol: lines
    accept: {send: true, fetch: true, dir: true, env: [CGO_ENABLED]}
  sh: {command: [sh, -c], protocol: lines, accept: {send: true, fetch: true, dir: true, env: [GREETING]}}
  plain: {command: [sh, -c], protocol: lines}
`

// project creates a Go module with a test that fails.
const project = `mkdir -p calc .git; touch .git/HEAD; printf 'module example.com/calc\n' >go.mod
	printf 'package calc\nfunc Two() int { return 2 }\n' >calc/calc.go
	printf 'package calc\nimport "testing"\nfunc TestTwo(t *testing.T) { t.Errorf("got %%d", Two()) }\n' >calc/calc_test.go
	`

func TestLongFiles(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir, tmp := t.TempDir(), t.TempDir()
	settings := filepath.Join(dir, "node.yaml")
	if err := os.WriteFile(settings, []byte(filePools), 0o600); err != nil {
		t.Fatal(err)
	}
	l := start(t, []string{"TMPDIR=" + tmp}, "node", "local", "--nodes=1", "--config", settings)
	l.prints(3, `actor registered +(go|sh|plain)$`)
	ways := map[string][]string{
		"joined":  {"TANDEM_CLUSTER=" + l.prints(1, `export TANDEM_CLUSTER=(\S+)`)[1]},
		"gateway": {"TANDEM_GATEWAY=" + l.prints(1, `export TANDEM_GATEWAY=(\S+)`)[1]},
	}
	isClean := func() bool { left, err := filepath.Glob(tmp + "/tandem-job-*"); return len(left) == 0 && err == nil }

	for way, env := range ways {
		t.Run(way, func(t *testing.T) {
			for _, c := range []struct {
				script string
				code   int
				want   []string
			}{
				{
					project + `$node exec go --send . --exclude .git --fetch cover.out -- test -vet=off -coverprofile cover.out ./...; echo status $?; cat cover.out`,
					0,
					[]string{"calc_test.go:3: got 2", "status 1", "example.com/calc/calc/calc.go:2"},
				},
				{
					`mkdir in; seq 300000 >in/big; chmod 751 in/big; touch -t 200102030405 in/big; ln -s /etc in/away
					echo input | GREETING=hi $node exec sh -i -e GREETING --send in --dir in --fetch 'in/*' --into back -- 'echo $GREETING $(cat) $(ls)'
					cmp in/big back/in/big && date -r back/in/big +%F && ls -l back/in`,
					0,
					[]string{`"in/away" is not sent`, "hi input big\n", "2001-02-03", "-rwxr-x--x"},
				},
				{`$node exec sh --fetch a --fetch none -- 'echo 1 >a' || cat a none`, 1, []string{"nothing matches none", "\n1\n"}},
				{`$node exec sh --fetch none -- 'exit 9'`, 9, []string{"warning: --fetch: nothing matches none"}},
				{`echo 1 >unsent; $node exec sh --fetch none -- 'exit 9' unsent`, 9, []string{"your file unsent, add --send"}},
				{`echo sent >a; $node exec sh --unattended 1m --send a -- 'cat a'`, 0, []string{"sent\n"}},
				{`$node exec sh -d --fetch a -- true`, 2, []string{"a run cannot --fetch"}},
				{`$node exec plain --send . -- true`, 7, []string{"accept.send: true"}},
				{`$node exec sh -e LD_PRELOAD=x -- true`, 7, []string{`"LD_PRELOAD"`, "accept.env"}},
				{`$node exec sh --send . --dir none -- true`, 2, []string{`the directory "none"`}},
				{`$node exec echo --send .`, 3, []string{"protocol: lines"}},
			} {
				cmd := exec.CommandContext(soon(t), "sh", "-c", c.script)
				cmd.Dir, cmd.Env = t.TempDir(), append(append(os.Environ(), env...), "node="+filepath.Join(bin, "node"))
				out, err := cmd.CombinedOutput()
				if err != nil && !errors.As(err, new(*exec.ExitError)) {
					t.Fatal(err)
				}
				for _, want := range c.want {
					if code := cmd.ProcessState.ExitCode(); code != c.code || !strings.Contains(string(out), want) || !isClean() {
						t.Errorf("%s\nexits with %d, want %d and %q, and no directory left:\n%s", c.script, code, c.code, want, out)
					}
				}
			}
		})
	}

	t.Run("a node is killed during a transfer", func(t *testing.T) {
		own := filepath.Join(dir, "own.yaml")
		big := filepath.Join(dir, "big")
		err := errors.Join(os.WriteFile(own, []byte("pools: {own: {command: [ls], protocol: lines, accept: {send: true}}}"), 0o600),
			os.WriteFile(big, nil, 0o600), os.Truncate(big, 32<<30)) // It is sparse, and too large to arrive in time.
		if err != nil {
			t.Fatal(err)
		}
		// Unlike node local, nothing removes the directories of this node but its shims.
		node := start(t, append([]string{"TMPDIR=" + tmp}, ways["joined"]...), "node", "run", "--config", own)
		l.prints(1, `actor registered +own`)
		job := start(t, ways["joined"], "node", "exec", "own", "--send", big)
		testkit.Eventually(t, "the start of the transfer", func() bool { found, _ := filepath.Glob(tmp + "/*/work/*"); return len(found) > 0 })
		node.stop(syscall.SIGKILL)
		testkit.Eventually(t, "the removal of the scratch directory", isClean)
		if job.wait() == 0 {
			t.Error("the command has succeeded")
		}
	})
}
