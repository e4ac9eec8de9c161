package pool

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/process"
)

// The page of settings takes its defaults from comments, so only this test ties them to the code.
func TestConfig_hasTheDefaultsOfTheManual(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/settings.md")
	if err != nil {
		t.Fatal(err)
	}
	c, keyed := Config{}.withDefaults(), Config{PerKey: true}.withDefaults()
	kill := process.Ladder{Ask: -1, Interrupt: -1, Terminate: -1}.Longest()
	// step returns the time of the one step that l does not skip.
	step := func(l process.Ladder) time.Duration { return l.Longest() - kill }
	for key, value := range map[string]any{
		"protocol": c.Protocol, "concurrency": c.Concurrency, "queue": c.Queue, "history": c.KeepsHistory(),
		"ladder.ask": c.Ladder.Ask, "ladder.kill": kill,
		"ladder.interrupt": step(process.Ladder{Ask: -1, Terminate: -1}),
		"ladder.terminate": step(process.Ladder{Ask: -1, Interrupt: -1}),
		"ping.interval":    c.Ping.Interval, "ping.timeout": c.Ping.Timeout,
		"drain_timeout": c.DrainTimeout, "start_timeout": c.StartTimeout,
		"idle_timeout": keyed.IdleTimeout, "per_key": keyed.Workers,
		"accept.max_size": fmt.Sprintf("%dGiB", int64(c.Accept.maxSize())>>30),
	} {
		m := regexp.MustCompile("\\*`" + key + "`\\*.*?(?:Default:(?: forever; with `per_key`,)?|by default) `?(\\w+)").FindSubmatch(page)
		if m == nil {
			t.Errorf("docs/settings.md has no default for %s", key)
			continue
		}
		stated := string(m[1])
		if d, err := time.ParseDuration(stated); err == nil {
			stated = d.String()
		}
		if stated != fmt.Sprint(value) {
			t.Errorf("the default of %s is %v, but its comment and docs/settings.md say %s", key, value, stated)
		}
	}
}
