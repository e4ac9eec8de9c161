//go:build unix

package e2e_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// refusalOf returns the pattern of the refusal of a process of the last release.
func refusalOf(process string) string {
	return process + ` runs Tandem 0\.7\.0.* ` + regexp.QuoteMeta(release.Version) + `.*: stop and update ` + process
}

// toldToUpgrade is what a process of the last release says when a registrar refuses it.
const toldToUpgrade = `upgrade this one`

// wantRefused waits until p has printed pattern, and has failed.
func wantRefused(t *testing.T, p *program, pattern string) {
	t.Helper()
	p.prints(1, pattern)
	if code := p.wait(); code == 0 {
		t.Errorf("it exits with 0 after %q", p.printed())
	}
}

// awaitRefusal waits until the first registrar has logged the refusal of process, and its check fails for that.
func (c *queueCluster) awaitRefusal(process string) {
	c.Helper()
	c.registrars[0].prints(1, refusalOf(process))
	askUntil(c.T, "a check that names "+process, func() bool {
		out, _, code := run(c.T, nil, "registrar", "check", "--registrar", c.registrars[0].HTTP)
		return code == 1 && regexp.MustCompile(refusalOf(process)).MatchString(strings.Join(strings.Fields(out), " "))
	})
}

func TestLongProtocol_refusesTheNodesAndCommandsOfTheLastRelease(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	c := newQueueCluster(t, bin, 1)
	c.worker(bin, "a", gatePool)
	for range 3 { // As a service manager does.
		wantRefused(t, c.launchNode(old, "b", gatePool), toldToUpgrade)
	}
	c.awaitRefusal("node b")
	if lines := linesWith(c.registrars[0].printed(), "node b runs"); len(lines) != 1 {
		t.Errorf("want one line for all starts, got %q", lines)
	}
	wantRefused(t, c.startCommand(old, "exec", "gate", "--", "call"), toldToUpgrade)
	wantRefused(t, c.startCommand(old, "exec", "--queue", "gate", "--", "run"), refusalOf("this process"))
	if runs, begun := c.runs(""), c.logbook(); len(runs)+len(begun) > 0 {
		t.Errorf("got the runs %v and the jobs %v, want none", runs, begun)
	}
}

func TestLongProtocol_refusesAServiceOfTheLastRelease(t *testing.T) {
	earlierRelease(t)
	t.Parallel()
	root, commit := t.TempDir(), lastRelease(t)
	if err := exec.CommandContext(soon(t), "git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("needs git, and a clone with the commit %s: %v", commit, err)
	}
	runBuildStep(t, "..", "git", "archive", "-o", filepath.Join(root, "source.tar"), commit)
	runBuildStep(t, root, "tar", "-xf", "source.tar")
	runBuildStep(t, root, "go", "build", "-o", "shop", "./e2e/testdata/service")
	c := newQueueCluster(t, bin, 1)
	wantRefused(t, launch(t, append(c.env(), "TANDEM_NAME=shop"), exec.Command(filepath.Join(root, "shop"), "mail")), toldToUpgrade)
	c.awaitRefusal(`node \S+`)
}

func TestLongProtocol_refusesARegistrarOfTheLastRelease(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		// Otherwise its gossip has a key that the other one lacks.
		c := newQueueCluster(t, bin, 1, append(flags, "--allow-other-users")...)
		c.worker(bin, "a", gatePool)
		stray := serveFrom(t, old, append([]string{"--name", "stray", "--join", c.registrars[0].Gossip}, flags...)...)
		c.awaitRefusal("server stray at " + regexp.QuoteMeta(stray.Gossip))
		if len(flags) > 0 {
			stray.prints(1, `its tables are of a later release`)
		}
		jobs := numbered("job", 5)
		batch := c.queue(bin, jobs, "gate")
		c.write("go", "")
		c.awaitCounts(batch, counts{journal.RunOK: len(jobs)})
		c.wantOnce(jobs)
	})
}

func TestLongProtocol_refusesTheTokensOfTheLastReleaseButNoLogin(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	admin := newLoneTandem(t, "").withHome()
	u := &stoppedUpdate{queueCluster: &queueCluster{T: t, dir: t.TempDir()}, admin: admin}
	h := admin.newServerHome()
	u.startServer(h, "server", "--pool=say=echo")
	admin.eventually(strings.Fields(h.server.prints(1, `^  td (login \S+ --token \S+)$`)[1])...)
	join, server := u.printedBy("token", "join"), u.printedBy("token", "server")
	login := u.printedBy("token", "login", "alice")

	u.useRelease(old)
	wantRefused(t, admin.withHome().start(join...), refusalOf("the joining machine"))
	h.server.prints(1, refusalOf("the joining machine"))
	second := admin.newServerHome()
	u.startServer(second, append(server, "--name=b")...)
	wantRefused(t, second.server, refusalOf("the joining server"))
	alice := admin.withHome()
	alice.eventually(login...)
	wantRefused(t, alice.start("exec", "--queue", "say", "--", "hello"), `update the package tandem-actors or the command tandem`)

	u.useRelease(bin)
	alice.await(`hello`, "exec", "say", "--", "hello")
	admin.eventually("check")
}

func TestLongProtocol_processesSayThatTheServersAreOfTheLastRelease(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	c := newQueueCluster(t, old, 1)
	node := c.worker(old, "a", gatePool)
	for _, p := range []*program{c.launchNode(bin, "b", gatePool), c.startCommand(bin, "exec", "--queue", "gate", "--", "run"), c.startCommand(bin, "runs")} {
		wantRefused(t, p, refusalOf("the server"))
	}
	c.write("go", "")
	c.node(old, "exec", "--queue", "gate", "--", "job")
	testkit.Eventually(t, "the begin of the job", func() bool { return slices.Equal(c.logbook(), []string{"job"}) })
	node.stop(syscall.SIGTERM)
}
