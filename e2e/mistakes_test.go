//go:build unix

package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// A mistake is a command that a new user may type, with its exit code and a pattern for what it must say.
type mistake struct {
	command string
	code    int
	want    string
}

// misleading matches an error that begins with the words of NATS, and a hint that suits only other set-ups.
var misleading = regexp.MustCompile(`error: (start node|nats:)|td registrar |runs with --http`)

// expectMistakes makes all mistakes at once. wrapper is a command that runs each, and may be empty.
func (l *loneTandem) expectMistakes(mistakes []mistake, wrapper ...string) {
	var wg sync.WaitGroup
	for _, m := range mistakes {
		wg.Go(func() {
			args := slices.Concat(wrapper, []string{filepath.Join(l.dir, "td")}, strings.Fields(m.command))
			cmd := exec.CommandContext(soon(l.T), args[0], args[1:]...)
			cmd.Dir = l.dir
			_, got, code := runCommand(l.T, l.env, cmd)
			if code != m.code || !regexp.MustCompile("(?s)"+m.want).MatchString(got) || misleading.MatchString(got) {
				l.Errorf("td %s exits %d and says %q, want %d and %q", m.command, code, got, m.code, m.want)
			}
		})
	}
	wg.Wait()
}

func TestMistakes_inTyping(t *testing.T) {
	t.Parallel()
	newLoneTandem(t, "").withHome().expectMistakes([]mistake{
		{"lgos", 2, `mean td logs`},
		{"list", 2, `mean td actors`},
		{"stop 3f2a91c4", 2, `mean td cancel`},
		{"submit echo", 2, `mean td exec`},
		{"node list", 2, `mean td nodes`},
		{"run echo", 2, `td exec or td start`},
		{"serve", 2, `td server or td start`},
		{"server app.py", 2, `td start MODULE:APP`},
		{"exec", 2, `missing ACTOR`},
		{"exec gzip -9", 2, `put -- before`},
		{"exec echo hello", 2, `td exec echo -- hello`},
		{"exec echo --json hello", 2, `its own quotes`},
		{"exec echo --retry 3", 2, `mean --retries`},
		{"exec echo --timeout 10", 2, `like 500ms`},
		{"ps --token abc", 2, `mean --token-file`},
		{"cancel", 2, `missing NAME`},
		{"local --pool gzip", 2, `--pool gzip=gzip`},
		{"restore x.backup", 2, `a server has ~/`},
		{"schedule add nightly echo", 2, `like --cron`},
		{"registrar drain node-1", 2, `td drain NAME`},
		{"keys token bob", 2, `td token login NAME`},
		{"login", 2, `missing SERVER`},
		{"use prod", 3, `td login`},
	})
}

// These commands try the default ports, so each gets an empty network.
func TestMistakes_withoutACluster(t *testing.T) {
	t.Parallel()
	if err := exec.Command("unshare", "-rn", "ip", "link", "set", "lo", "up").Run(); err != nil {
		t.Skip("this test needs unshare, ip and network namespaces:", err)
	}
	newLoneTandem(t, "").withHome().expectMistakes([]mistake{
		{"exec echo", 5, `no cluster answers on this machine \S+\n.*td local.*td login`},
		{"ps", 5, `no cluster answers.*td local`},
		{"nodes", 5, `td local.*td login.*td token login NAME`},
		{"explain 3f2a91c4", 5, `td local.*td login`},
		{"start --pool a=cat", 5, `no cluster is named.*td local`},
		{"start app.py", 5, `no cluster is named.*td local`},
		{"token join", 3, `on the machine of a server`},
		{"join", 2, `td token join`},
		{"ps --nats 127.0.0.1:8400", 5, `no cluster answers at.*td login`},
		{"ps --gateway http://127.0.0.1:1", 5, `check that the cluster runs`},
	}, "unshare", "-rn", "sh", "-c", `ip link set lo up && exec "$@"`, "sh")
}

func TestMistakes_withALocalCluster(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	l.start("local", "--nodes=1", "--pool", "cat=cat").prints(1, `find the cluster by themselves`)
	l.expectMistakes([]mistake{
		{"exec ecko", 3, `td exec echo.*td actors`},
		{"exec echo/nope", 3, `td exec echo/ENDPOINT`},
		{"logs 3f2a91c4", 3, `td runs`},
		{"cancel nobody", 3, `td actors`},
		{"machines", 1, `td nodes.*td server`},
		{"token join", 1, `td server`},
		{"drain nope", 3, `td nodes`},
		{"actors ecko", 3, `mean echo`},
		{"evict node-1 --reason x", 1, `a live node`},
		{"schedule add n cat --cron nightly", 2, `@daily`},
	})
}

func TestMistakes_withAServer(t *testing.T) {
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	laptop := a.withHome()
	server := a.start(append([]string{"server", "--name=a"}, freePorts...)...)
	joinToken := server.prints(1, `^  td join \S+ --token (\S+)$`)[1]
	login := server.prints(1, `^  td login (\S+) --token (\S+)$`)
	host, token := login[1], login[2]
	laptop.expect(0, `current cluster`, "login", host, "--token", token)
	for _, name := range []string{"wrong", "open"} {
		succeed(t, os.WriteFile(filepath.Join(a.dir, name), []byte(strings.Repeat("x", 40)), 0o600))
	}
	succeed(t, os.Chmod(filepath.Join(a.dir, "open"), 0o644))
	laptop.expectMistakes([]mistake{
		{"login " + host, 2, `td token login`},
		{"login " + host + " --token " + joinToken, 7, `is a join token`},
		{"login " + host + " --token " + token[:20], 7, `copy all of it`},
		{"join " + host + " --token " + token, 7, `td token join`},
		{"ps --gateway http://" + host, 5, `begins with https://`},
		{"exec ecko", 3, `td actors`},
		{"ps --token-file wrong", 7, `td login`},
		{"ps --token-file open", 7, `chmod`},
		{"machines remove nope", 3, `td machines`},
		{"drain a", 2, `only server.*--force`},
		{"drain nope", 3, `td nodes`},
	})
	backup := filepath.Join(a.dir, "backup")
	laptop.expect(0, `RECORDS`, "backup", backup)
	server.stop(syscall.SIGINT)
	const down = `check that its server runs \(td server\).*the saved cluster`
	laptop.expectMistakes([]mistake{{"ps", 5, down}, {"exec echo", 5, down}, {"nodes", 5, down}, {"token list", 5, down}, {"top", 5, down}})
	a.expect(0, `RECORDS`, "restore", backup, "--replace", "--state-dir", server.prints(1, `history in (\S+)\. Ctrl-C`)[1])
}
