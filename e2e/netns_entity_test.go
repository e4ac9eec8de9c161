//go:build linux

package e2e_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

var (
	idleEntities = flag.Int("entities", 0, "run the TestFigures of entities with that many keys")
	entitiesIdle = flag.Duration("entities.idle", 0, "how much longer these keys are idle before they are measured")
)

// startRooms starts a peer that has or uses the kind "room".
func (h *history) startRooms(m *historyMachine, name, join string, args ...string) *program {
	return m.start("peer", append([]string{"--name", name, "--join", join, "--keys", h.path("keys"), "--direct", m.ip + ":0"}, args...)...)
}

// awaitEntered waits, however long it takes, until p has entered its rooms, and returns the sum of the results.
func awaitEntered(t *testing.T, p *program) int {
	t.Helper()
	for !slices.ContainsFunc(p.printed(), func(line string) bool { return strings.HasPrefix(line, "entered ") }) {
		select {
		case <-p.done:
			t.Fatal("the node has ended")
		case <-time.After(100 * time.Millisecond):
		}
	}
	result := p.prints(1, `^entered (\d+) (.*)`)
	if result[2] != "<nil>" {
		t.Errorf("a call has failed: %s", result[2])
	}
	return number(t, result[1])
}

// The test mostly waits, because registrars grant no new name for 13 seconds after their start.
func TestLongNetns_entities(t *testing.T) {
	count := 1000 * testkit.Long(t)
	t.Parallel()
	h := newHosts(t, "r1", "r2", "r3", "w1", "w2", "w3")
	var brokers string
	h.startNode = func(m *historyMachine, name, join string) *program {
		brokers = join
		// With so many calls at once, a busy machine can delay heartbeats by more than the default.
		return h.startRooms(m, name, join, "--rooms", fmt.Sprint(count), "--host", "--link-timeout", "1m")
	}
	guest, err := keys.AddToken(h.path("keys"), "guest", keys.Call)
	if err != nil {
		t.Fatal(err)
	}
	h.bootAll()
	workers, front := h.withRoles("w"), h.withRoles("r")[0]
	front.start("node", "run", "--name", "gateway", "--join", brokers, "--keys", h.path("keys"), "--http", front.ip+":8401", "--link-timeout", "1m")
	ask := func(token, method, name, rest string) (int, string) {
		req, err := http.NewRequestWithContext(soon(t), method, "http://"+front.ip+":8401/v1/actors/"+url.PathEscape(name)+rest, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := h.client.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body) // The caller checks it.
		return resp.StatusCode, strings.TrimSpace(string(body))
	}
	starts := count

	testkit.Eventually(t, "an entity through the gateway", func() bool {
		status, _ := ask(h.token, http.MethodPost, "entity:room:first", "/enter")
		return status == http.StatusOK
	})
	starts++

	// All three nodes use the same keys in the same order. Each room then returns 1, 2 and 3.
	sum := 0
	for _, m := range workers {
		m.process.signal(syscall.SIGHUP)
	}
	for _, m := range workers {
		sum += awaitEntered(t, m.process)
	}
	if sum != 6*count {
		t.Errorf("the results add up to %d, want %d", sum, 6*count)
	}

	for _, key := range []string{"", "a/b: 100% é ", strings.Repeat("long ", 100)} {
		name := "entity:room:" + url.PathEscape(key)
		quoted, _ := json.Marshal(key) // Every string has a form in JSON.
		for _, step := range []struct {
			token, method, rest string
			status              int
			want                string
		}{
			{"unknown", http.MethodPost, "/enter", http.StatusUnauthorized, ""},
			{guest, http.MethodPost, "/enter", http.StatusNotFound, "Kind.Allow"},
			{h.token, http.MethodPost, "/enter", http.StatusOK, "1"},
			{h.token, http.MethodPost, "/tell", http.StatusOK, string(quoted)},
			{h.token, http.MethodPost, "/enter", http.StatusOK, "2"},
			{h.token, http.MethodDelete, "", http.StatusOK, "client"},
			{h.token, http.MethodPost, "/enter", http.StatusOK, "1"},
		} {
			if status, body := ask(step.token, step.method, name, step.rest); status != step.status || !strings.Contains(body, step.want) {
				t.Errorf("%s %.30s%s: got %d %s, want %d with %q", step.method, name, step.rest, status, body, step.status, step.want)
			}
		}
		starts += 2
	}
	if status, body := ask(h.token, http.MethodPost, "entity:rom:a", "/enter"); status != http.StatusNotFound || !strings.Contains(body, "Config.Kinds") {
		t.Errorf("an unknown kind: got %d %s", status, body)
	}
	exec := front.start("node", "exec", "--join", brokers, "--keys", h.path("keys"), "--link-timeout", "1m", "entity:room:first/enter", "--json", "{}")
	exec.prints(1, `^[2-9]$`)

	for _, m := range workers {
		if code := m.process.stop(syscall.SIGTERM); code != 0 {
			t.Errorf("%s: exit code %d", m.name, code)
		}
		starts -= number(t, m.process.prints(1, `^starts (\d+)$`)[1])
	}
	if starts != 0 {
		t.Errorf("the rooms had %d starts too many", -starts)
	}
}

// One node holds 100 idle entities, and then very many, for which another node asks. Its successor starts as many by its
// own calls. The traffic is all that the node's network interface carries. The processes inherit GOMEMLIMIT.
func TestFigures_idleEntities(t *testing.T) {
	if *idleEntities == 0 {
		t.Skip("it runs with -entities")
	}
	h := newHosts(t, "r1", "r2", "r3", "w1", "c1")
	var brokers string
	h.startNode = func(m *historyMachine, name, join string) *program {
		brokers = join
		return h.startRooms(m, name, join, "--host")
	}
	h.bootAll()
	machine := h.withRoles("w")[0]
	host := roomHost{t, machine.process}
	var traffic []int
	for _, count := range []int{100, *idleEntities} {
		caller := h.startRooms(h.withRoles("c")[0], "caller", brokers, "--rooms", fmt.Sprint(count))
		host.fill(caller, count)
		caller.stop(syscall.SIGTERM)
		traffic = append(traffic, host.idle(count))
	}
	if traffic[1] > traffic[0]*5/4 { // Gossip and pings vary.
		t.Error("the traffic grows with the keys")
	}
	host.drain()

	host.program = h.startRooms(machine, "successor", brokers, "--host", "--rooms", fmt.Sprint(*idleEntities))
	host.fill(host.program, *idleEntities)
	host.idle(*idleEntities)
	host.drain()
}

// One registrar is killed while very many entities start, and another one during their drain. The drain then relies
// on the names that the first one has learned again.
func TestFigures_entitiesOutlastRestarts(t *testing.T) {
	if *idleEntities == 0 {
		t.Skip("it runs with -entities")
	}
	h := newHosts(t, "r1", "r2", "r3", "w1")
	registrars := h.withRoles("r")
	for _, m := range registrars {
		m.disk = h.newDir() // The history of the drain would fill the usual one.
	}
	h.startNode = func(m *historyMachine, name, join string) *program {
		first := h.startRooms(m, "first", join, "--host", "--rooms", "1") // It waits until the registrars grant names.
		roomHost{t, first}.fill(first, 1)
		first.stop(syscall.SIGTERM)
		return h.startRooms(m, name, join, "--host", "--rooms", fmt.Sprint(*idleEntities))
	}
	h.bootAll()
	host := roomHost{t, h.machine("w1").process}
	half := *idleEntities / 2
	host.fill(host.program, *idleEntities, func() {
		h.awaitActors(registrars[0], half)
		h.crash(registrars[0])
		h.awaitActors(registrars[0], half)
	})
	host.drain(func() {
		h.crash(registrars[1])
		h.awaitActors(registrars[1], 0)
	})
}

// crash kills the process of m, and starts it again.
func (h *history) crash(m *historyMachine) {
	h.Logf("%s is killed, after %d MB resident at most", m.name, roomHost{h.T, m.process}.read("status", `VmHWM:\s*(\d+)`)*1024/1e6)
	m.process.stop(syscall.SIGKILL)
	h.boot(m)
}

// awaitActors waits until a registrar lacks no registration, and has at least that many.
func (h *history) awaitActors(m *historyMachine, actors int) {
	var reply historyReply
	for began := time.Now(); time.Since(began) < 10*time.Minute; <-time.After(time.Second) {
		var status struct {
			Ready          bool
			Actors, Behind int
		}
		reply = h.ask(stepTimeout, h.api(m), http.MethodGet, "/v1/status", "")
		_ = json.Unmarshal(reply.body, &status) // Without an answer, it is not ready.
		if status.Ready && status.Behind == 0 && status.Actors >= actors {
			h.Logf("%s has %d actors %v after its start", m.name, status.Actors, time.Since(m.bootedAt).Round(time.Second))
			return
		}
	}
	h.Fatalf("%s has not caught up: %v %s", m.name, reply.err, reply.body)
}

// A roomHost logs what rooms cost the peer that runs them.
type roomHost struct {
	*testing.T
	*program
}

// read returns the sum of the numbers that pattern selects in a file of the process under /proc.
func (h roomHost) read(file, pattern string) (sum int) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", h.cmd.Process.Pid, file))
	if err != nil {
		h.Fatal(err)
	}
	for _, field := range regexp.MustCompile(pattern).FindStringSubmatch(string(text))[1:] {
		sum += number(h.T, field)
	}
	return sum
}

// busy returns the processor time so far.
func (h roomHost) busy() time.Duration {
	return time.Duration(h.read("stat", `\) \S+(?: \S+){10} (\d+) (\d+)`)) * 10 * time.Millisecond
}

// fill lets caller enter its rooms, and calls meanwhile when it has begun.
func (h roomHost) fill(caller *program, count int, meanwhile ...func()) {
	caller.prints(1, "^ready$")
	before, began := h.busy(), time.Now()
	caller.signal(syscall.SIGHUP)
	for _, f := range meanwhile {
		f()
	}
	awaitEntered(h.T, caller)
	h.Logf("%d keys, own calls: %v", count, caller == h.program)
	if count == *idleEntities { // The first few wait until the registrars grant names.
		h.Logf("a start and its call: %v, and %v of processor time", time.Since(began)/time.Duration(count), (h.busy()-before)/time.Duration(count))
	}
}

// idle watches the host while nobody calls, and returns its traffic in bytes per second.
func (h roomHost) idle(count int) (traffic int) {
	const window, bytes = 20 * time.Second, `eth0: *(\d+)(?: +\d+){7} +(\d+)`
	<-time.After(10 * time.Second) // The links with the caller end.
	if count == *idleEntities {
		<-time.After(*entitiesIdle)
	}
	sent, before := h.read("net/dev", bytes), h.busy()
	<-time.After(window)
	traffic = (h.read("net/dev", bytes) - sent) / int(window.Seconds())
	h.Logf("idle: %d bytes/s, %.3f cores, %d MB resident, %d MB at most", traffic, (h.busy()-before).Seconds()/window.Seconds(),
		h.read("status", `VmRSS:\s*(\d+)`)*1024/1e6, h.read("status", `VmHWM:\s*(\d+)`)*1024/1e6)
	return traffic
}

// drain ends the host, and calls meanwhile when it has begun to drain.
func (h roomHost) drain(meanwhile ...func()) {
	h.signal(syscall.SIGALRM)
	h.Log(h.prints(1, "^live heap .*")[0])
	began := time.Now()
	h.signal(syscall.SIGTERM)
	for _, f := range meanwhile {
		f()
	}
	<-h.done
	<-h.eof
	peak := h.cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss
	h.Logf("drain: %v, %d MB resident at most", time.Since(began).Round(time.Millisecond), peak*1024/1e6)
	h.Logf("the node printed %.2000q", strings.Join(h.printed(), "\n"))
	for _, what := range []string{"starts", "saves"} {
		if got := number(h.T, h.prints(1, "^"+what+` (\d+)$`)[1]); got != *idleEntities {
			h.Errorf("%d keys had %d %s", *idleEntities, got, what)
		}
	}
}
