//go:build linux

package e2e_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// The rules and the dashboard are used as they are, with the configuration of docs/monitoring.md.
func TestOperator_isAlerted(t *testing.T) {
	operate(t, "openssl", "prometheus", "promtool", "python3")
	d := deploy(t, `pools: {crash: {command: [python3, -B, -c, "import os, worker\ndef run(job, arg): os._exit(1)\nworker.serve(run)"], env: {PYTHONPATH: ../worker}, workers: 1}}`)
	d.startPrometheus("With your own keys", d.quote("docs/monitoring.md", "(tandem keys token .*)")+"; ln -s keys/ca.crt")
	d.shows("all four are scraped", "sum(up) == 4")
	d.shows("the gateway counts its scrapes", `tandem_gateway_requests_total{route="/metrics", code="200"}`)
	d.shows("the node says when it started", "tandem_node_start_time_seconds < time()")
	d.shows("no alert is pending", "absent(ALERTS)")

	inMinutes(t, "workers crash", func() (string, bool) {
		out, _ := d.shell(`node exec --keys keys --join nats://10.77.0.1:4222 crash/run --json 1`) // It fails.
		_, ok := d.query("increase(tandem_workers_failed_total[5m]) > 5")
		return out, ok
	})
	if out, err := d.shell(`node exec --keys keys --join nats://10.77.0.1:4222 --queue crash/run --json 1`); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, p := range d.panels() {
		d.draws(p)
	}
	page := d.quote("docs/metrics.md", "(?s)(.*)")
	all, _ := d.query(`count by (__name__) ({__name__=~"(tandem|rpc)_.*"})`)
	for _, m := range regexp.MustCompile(`(?m)^(\w+?)(?:_bucket|_sum|_count)? `).FindAllStringSubmatch(all, -1) {
		if !strings.Contains(page, "`"+m[1]+"`") {
			t.Errorf("docs/metrics.md lacks %s", m[1])
		}
	}

	fires := func(alert, instance string) {
		t.Helper()
		d.shows(alert+" fires for "+instance, `ALERTS{alertstate="firing", alertname="`+alert+`", instance="`+instance+`"}`)
	}
	routes := []string{"tcp dport 6222"}
	d.hosts[2].drop(routes, routes)
	d.hosts[3].drop(nil, []string{"tcp dport 4222"})
	testkit.NewAuthority(t).Equip(d.keys, 13*24*time.Hour, "10.77.0.1", "10.77.0.2", "10.77.0.3", "10.77.0.4")
	fires("TandemWorkersFail", "10.77.0.4:8080")
	fires("TandemCertificateExpires", "10.77.0.1:8400")
	fires("TandemCertificateExpires", "10.77.0.4:8080")
	fires("TandemNodeDisconnected", "10.77.0.4:8080")
	fires("TandemRegistrarDegraded", "10.77.0.3:8400")
	d.hosts[2].heal()
	inMinutes(t, "check still names the node", func() (string, bool) { out, _ := d.check(); return out, strings.Contains(out, "node n1") })
	d.hosts[3].heal()
	d.shows("critical alerts end", `absent(ALERTS{severity="critical"})`)
	d.registrars[2].stop(syscall.SIGKILL)
	fires("TandemRegistrarDown", "10.77.0.1:8400")
	fires("TandemRegistrarDown", "10.77.0.3:8400")
}

// A machine that has joined is scraped as docs/monitoring.md says, and its pool is missed when it ends.
func TestOperator_isAlertedOfAJoinedMachine(t *testing.T) {
	operate(t, "prometheus", "promtool")
	d := &deployment{lab: newLab(t, "a", "b", "desk"), dir: t.TempDir()}
	d.desk = d.hosts[2]
	join := strings.Fields(d.tandem(d.hosts[0], nil, "server").prints(1, `^  tandem (join \S+ --token \S+)$`)[1])
	variables := strings.Fields(d.quote("docs/monitoring.md", "(?s)```sh\n(OTEL_.*?)```"))
	machine := d.tandem(d.hosts[1], variables, append(join, "--pool=env=env")...)
	d.scrapeServer()
	d.shows("all three are scraped", "sum(up) == 3")
	d.shows("the machine has its pool", `tandem_pools_down{tandem_pool="env"} and on (instance) tandem_node_start_time_seconds`)
	d.shows("no alert is pending", "absent(ALERTS)")
	machine.stop(syscall.SIGKILL)
	d.shows("the pool is missed", `ALERTS{alertname="TandemPoolLost", tandem_pool="env", instance="10.77.0.2:9464"}`)
}

// Prometheus reaches only the server, and starts after all failures and a restart, so no counter can tell it of them.
func TestOperator_isAlertedByTheServerAlone(t *testing.T) {
	operate(t, "prometheus", "promtool")
	d := &deployment{lab: newLab(t, "a", "b", "crashed", "removed", "stopped", "spot", "desk"), dir: t.TempDir()}
	d.desk = d.hosts[6]
	d.desk.drop(nil, []string{"ip daddr != 10.77.0.1"})
	server := d.tandem(d.hosts[0], nil, "server", "--drain-grace=0")
	join := strings.Fields(server.prints(1, `^  tandem (join \S+ --token \S+)$`)[1])
	start := func(h *host, flags ...string) *program {
		machine := d.tandem(h, nil, slices.Concat(join, flags)...)
		machine.prints(1, "joined the cluster")
		return machine
	}
	start(d.hosts[1], "--pool=backup=test", "--pool=report=test")
	doomed := []*program{start(d.hosts[2], "--pool=env=env"), start(d.hosts[3], "--pool=env=env"), start(d.hosts[5], "--pool=env=env", "--ephemeral")}
	stopped := start(d.hosts[4], "--pool=env=env")
	admin := func(script string) {
		t.Helper()
		if out, err := d.shell("export HOME=$PWD/desk\n" + script); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	admin("tandem login 10.77.0.1 --token " + server.prints(1, `admin~\S+`)[0])
	// Listing the machines makes the server look at all of them.
	admin(`tandem machines; tandem schedule add nightly backup --cron @yearly -- -e $PWD/repaired`)
	const runSchedule, runFunction = `tandem wait $(tandem schedule run nightly)`, `tandem wait $(tandem exec --queue report -- -e $PWD/repaired)`
	stopped.stop(syscall.SIGTERM)
	for _, machine := range doomed {
		machine.stop(syscall.SIGKILL)
	}
	for _, run := range []string{runSchedule, runFunction, runFunction} {
		admin("! " + run)
	}
	server.stop(syscall.SIGTERM)
	d.tandem(d.hosts[0], nil, "server")
	inMinutes(t, "the server is back", func() (string, bool) {
		out, err := d.shell("HOME=$PWD/desk tandem schedule list")
		return out, err == nil
	})
	admin("! " + runSchedule)
	admin("! " + runFunction)

	d.scrapeServer()
	for _, alert := range []string{
		`"TandemScheduleFailing", schedule="nightly"`, `"TandemFunctionFailing", tandem_pool="report"`,
		`"TandemMachineVanished", machine="crashed"`, `"TandemMachineVanished", machine="removed"`,
	} {
		d.shows(alert+" fires", `ALERTS{alertstate="firing", alertname=`+alert+`}`)
	}
	const alerts = `ALERTS{alertname=~"Tandem(Schedule|Function|Machine).*"}`
	d.shows("no other fires", "count("+alerts+") == 4")
	d.shows("the failures since the restart count once", `sum(tandem_runs_ended_total{machine="b", outcome="error"}) == 2`)

	admin("touch repaired; tandem machines remove removed; " + runSchedule + "; " + runFunction)
	start(d.hosts[2], "--pool=env=env")
	d.shows("the alerts end", "absent("+alerts+")")
}

// tandem starts a server or a machine on h.
func (d *deployment) tandem(h *host, env []string, args ...string) *program {
	d.Helper()
	command := slices.Concat([]string{"netns", "exec", h.ns(), filepath.Join(bin, "tandem")}, args, []string{"--name=" + h.name, "--state-dir=" + filepath.Join(d.dir, h.name)})
	return launch(d.T, append(env, "HOME="+d.dir, "XDG_CONFIG_HOME=", "XDG_STATE_HOME="), exec.Command("ip", command...))
}

// scrapeServer starts Prometheus for the server a.
func (d *deployment) scrapeServer() {
	d.Helper()
	script := d.quote("docs/monitoring.md", "(?s)```sh\n(tandem token login .*?)```")
	d.startPrometheus("With tandem server", strings.NewReplacer(" -o ", " --state-dir a -o ", "/var/lib/tandem/server", "a").Replace(script))
}

func TestOperator_alertRulesPassTheirTests(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip(err)
	}
	if out, err := exec.Command("promtool", "test", "rules", "testdata/alerts_test.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// startPrometheus starts it with the configuration under that heading of docs/monitoring.md, after a script that makes
// the token and ca.crt.
func (d *deployment) startPrometheus(heading, script string) {
	d.Helper()
	put(d.T, filepath.Join(d.dir, "alerts.yaml"), d.quote("deploy/monitoring/alerts.yaml", "(?s)(.*)"))
	config := filepath.Join(d.dir, "prometheus.yaml")
	put(d.T, config, "global: {scrape_interval: 2s, evaluation_interval: 2s}\n"+d.quote("docs/monitoring.md", "(?s)## "+heading+".*?```yaml\n(.*?)```"))
	if out, err := d.shell(strings.ReplaceAll(script, "/etc/tandem", d.dir) + "\npromtool check config prometheus.yaml"); err != nil {
		d.Fatalf("%v\n%s", err, out)
	}
	launch(d.T, nil, exec.Command("ip", "netns", "exec", d.desk.ns(), "prometheus", "--config.file="+config, "--storage.tsdb.path="+d.TempDir()))
}

// query asks Prometheus, and reports whether there is a result.
func (d *deployment) query(expr string) (string, bool) {
	out, err := d.shell("promtool query instant http://127.0.0.1:9090 '" + expr + "'")
	return out, err == nil && strings.Contains(out, "=>")
}

func (d *deployment) shows(what, expr string) string {
	d.Helper()
	return inMinutes(d.T, what, func() (string, bool) { return d.query(expr) })
}

// A panel is one of the dashboard for Grafana.
type panel struct {
	Title       string
	FieldConfig struct{ Defaults struct{ NoValue string } }
	Targets     []struct{ Expr, LegendFormat string }
}

func (d *deployment) panels() []panel {
	d.Helper()
	var dashboard struct{ Panels []panel }
	if err := json.Unmarshal([]byte(d.quote("deploy/monitoring/grafana.json", "(?s)(.*)")), &dashboard); err != nil || dashboard.Panels == nil {
		d.Fatalf("the dashboard has no panels: %v", err)
	}
	return dashboard.Panels
}

// draws checks that all queries of p are valid, and that one gets data with the label of its legend.
func (d *deployment) draws(p panel) {
	d.Helper()
	inMinutes(d.T, "panel "+p.Title, func() (saw string, hasData bool) {
		for _, target := range p.Targets {
			expr := strings.NewReplacer("$job", ".+", "$__rate_interval", "1m").Replace(target.Expr)
			out, err := d.shell("promtool query instant http://127.0.0.1:9090 '" + expr + "'")
			if err != nil {
				return out, false
			}
			_, label, _ := strings.Cut(strings.TrimSuffix(target.LegendFormat, "}}"), "{{")
			saw, hasData = saw+out, hasData || regexp.MustCompile(label+`.* => [-\d]`).MatchString(out)
		}
		return saw, hasData
	})
}

// put writes a file, and the directories above it.
func put(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
