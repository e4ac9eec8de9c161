package copies

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/terminal"
)

// A Cluster has three copies with a server, and four nodes. These join through the one port with a token, so each has a
// key of its own. All copies share a working directory.
type Cluster struct {
	Home   *Copy   // a node that gets no fault
	Faults []Fault // to be applied in this order

	t    *testing.T
	dir  string
	all  []*Copy
	keys int // how many KeyAt has tried
}

// A Fault is what happens to one copy.
type Fault struct {
	Name   string
	Victim *Copy
	// Signal is SIGTERM for a drain, SIGSTOP for a freeze, or SIGKILL.
	Signal syscall.Signal
	// IsCrash says that the entities of the victim end without a last turn.
	IsCrash bool
	// KeepsLinks says that no call or message may fail.
	KeepsLinks bool

	frozenFor time.Duration
	restarts  bool
}

// Start returns a cluster whose copies are ready. They are killed when the test ends.
func Start(t *testing.T) *Cluster {
	c := &Cluster{t: t, dir: t.TempDir()}
	s1 := c.add("s1", "TANDEM_LISTEN="+testkit.FreeAddr(t))
	s1.awaitReady()
	tokens := regexp.MustCompile(`(?s)TANDEM_JOIN=(\S+) TANDEM_JOIN_TOKEN=(\S+).*?tandem join \S+ --token (\S+)\n`)
	testkit.Eventually(t, "the first server prints tokens", func() bool { return tokens.MatchString(s1.Log.String()) })
	banner := tokens.FindStringSubmatch(s1.Log.String())
	server := func(name string) *Copy {
		return c.add(name, "TANDEM_LISTEN="+testkit.FreeAddr(t), "TANDEM_JOIN="+banner[1], "TANDEM_JOIN_TOKEN="+banner[2])
	}
	node := func(name, direct string) *Copy {
		return c.add(name, "TANDEM_CLUSTER="+banner[1], "TANDEM_JOIN_TOKEN="+banner[3], "TANDEM_DIRECT="+direct)
	}
	s2 := server("s2")
	server("s3")
	// Without direct connections, all messages of a node pass through a server, and feel its faults.
	c.Home = node("home", "off")
	n1 := node("n1", "off")
	n2 := node("n2", "")
	n3 := node("n3", "")
	for _, each := range c.all {
		each.awaitReady()
	}
	c.Faults = []Fault{
		{Name: "drain a node", Victim: n1, Signal: syscall.SIGTERM, KeepsLinks: true},
		{Name: "freeze a node", Victim: n2, Signal: syscall.SIGSTOP, frozenFor: 5 * time.Second},
		{Name: "freeze a server", Victim: s1, Signal: syscall.SIGSTOP, frozenFor: 4 * time.Second},
		{Name: "drain and restart a server", Victim: s1, Signal: syscall.SIGTERM, KeepsLinks: true, restarts: true},
		{Name: "freeze a node beyond its lease", Victim: n3, Signal: syscall.SIGSTOP, IsCrash: true, frozenFor: 15 * time.Second},
		{Name: "kill a node", Victim: n2, Signal: syscall.SIGKILL, IsCrash: true},
		{Name: "kill a server", Victim: s2, Signal: syscall.SIGKILL, IsCrash: true},
	}
	return c
}

func (c *Cluster) add(name string, env ...string) *Copy {
	home := c.t.TempDir()
	env = append(env, asProgram+"=1", "HOME="+home, "TANDEM_NAME="+name, "TANDEM_STATE_DIR="+filepath.Join(home, "state"))
	added := &Copy{Name: name, Addr: testkit.FreeAddr(c.t), t: c.t, dir: c.dir, env: env}
	added.screen = terminal.Into(c.t, &added.Log)
	added.start()
	c.t.Cleanup(func() {
		_ = added.cmd.Wait() // It was killed.
		if c.t.Failed() {
			c.t.Logf("%s printed:\n%s", name, &added.Log)
		}
	})
	c.all = append(c.all, added)
	return added
}

// Live returns the copies that run.
func (c *Cluster) Live() []*Copy {
	return slices.DeleteFunc(slices.Clone(c.all), func(each *Copy) bool { return each.cmd.ProcessState != nil })
}

// Restart kills all copies that run, and starts them again.
func (c *Cluster) Restart() {
	live := c.Live()
	for _, each := range live {
		Fault{Name: "kill all", Victim: each, Signal: syscall.SIGKILL}.Apply()
	}
	for _, each := range live {
		each.start()
	}
	for _, each := range live {
		each.awaitReady()
	}
}

// Apply returns when the victim has ended, or runs again. A drain must end with the exit code 0.
func (f Fault) Apply() {
	c := f.Victim
	c.t.Logf("%s %s: %s", time.Now().Format("15:04:05.000"), f.Name, c.Name)
	c.Signal(f.Signal)
	switch f.Signal {
	case syscall.SIGSTOP:
		<-time.After(f.frozenFor)
		c.Signal(syscall.SIGCONT)
	case syscall.SIGTERM:
		c.check(c.cmd.Wait())
	default:
		_ = c.cmd.Wait() // It was killed.
	}
	if f.restarts {
		c.start()
		c.awaitReady()
	}
}

// KeyAt returns a new key whose entity runs at host. It tries keys with start, which must call their entity.
func (c *Cluster) KeyAt(host *Copy, start func(key string) error) (key string) {
	testkit.Eventually(c.t, "an entity starts at "+host.Name, func() bool {
		c.keys++
		key = fmt.Sprint("key-", c.keys)
		return start(key) == nil && host.hasPrinted(fmt.Sprintf("serving %q", key))
	})
	return key
}
