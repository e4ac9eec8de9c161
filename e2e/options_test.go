//go:build unix

package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	goclient "github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// An optionRow says how each entrance spells one option of runs. An empty spelling means that it lacks the option. $NAME
// is a new text for each run, and $A and $B are the ids of two runs that wait.
type optionRow struct {
	fields                            string // Those of runopt.Options that it sets.
	header, flag, python, script, mcp string
	inGo                              func(o *cluster.RunOptions, c *optionCase)
	schedule                          string // As a member of JSON. It is empty if schedules lack the option.
	isRepeated                        bool   // A retry by hand has it, too.
	isIn                              func(s *storedRun) bool
}

// A storedRun is what the store has of a run.
type storedRun struct {
	journal.Run
	kept runopt.Options
	of   *optionCase
}

const optionTime = "2100-01-02T03:04:05Z"

var optionMoment = time.Date(2100, 1, 2, 3, 4, 5, 0, time.UTC)

// optionTable has several sets of rows, because some options exclude each other. One run gets all rows of a set.
var optionTable = [][]optionRow{{
	{
		fields: "Timeout", header: "X-Request-Timeout: 11m", flag: "--timeout=11m", python: "timeout=660", script: "timeout: 660e3", mcp: "timeout: 11m",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.Timeout = 11 * time.Minute },
		schedule: `"timeout": "11m"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.Timeout == 11*time.Minute },
	},
	{
		fields: "Label", header: "X-Tandem-Label: $NAME", flag: "--label=$NAME", python: "label='$NAME'", script: "label: '$NAME'",
		inGo:     func(o *cluster.RunOptions, c *optionCase) { o.Label = c.name },
		schedule: `"label": "$NAME"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.Label == s.of.name },
	},
	{
		fields: "LostAfter", header: "?lost_after=12m", flag: "--lost-after=12m", python: "lost_after=720", script: "lostAfter: 720e3", mcp: "lost_after: 12m",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.LostAfter = 12 * time.Minute },
		schedule: `"lost_after": "12m"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.LostAfter == 12*time.Minute },
	},
	{
		fields: "Priority", header: "X-Tandem-Priority: -7", flag: "--priority=-7", python: "priority=-7", script: "priority: -7", mcp: "priority: -7",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.Priority = -7 },
		schedule: `"priority": -7`, isRepeated: true, isIn: func(s *storedRun) bool { return s.Priority == -7 },
	},
	{
		fields: "Group", header: "X-Tandem-Group: $NAME", flag: "--group=$NAME", python: "group='$NAME'", script: "group: '$NAME'", mcp: "group: $NAME",
		inGo:       func(o *cluster.RunOptions, c *optionCase) { o.Group = c.name },
		isRepeated: true, isIn: func(s *storedRun) bool { return s.Group == s.of.name },
	},
	{
		fields: "Replace", header: "X-Tandem-Replace: true", flag: "--replace", python: "replace=True", script: "replace: true", mcp: "replace: true",
		inGo: func(o *cluster.RunOptions, _ *optionCase) { o.Replace = true },
		isIn: func(s *storedRun) bool { return s.of.stored(s.of.older).Replaced },
	},
	{
		fields: "Retries", header: "X-Tandem-Retries: 3", flag: "--retries=3", python: "retries=3", script: "retries: 3",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.Retries = 3 },
		schedule: `"retries": 3`, isRepeated: true, isIn: func(s *storedRun) bool { return s.Retries == 3 && reflect.DeepEqual(s.kept.Retries, new(3)) },
	},
	{
		fields: "RetryOn", header: "X-Tandem-Retry-On: timeout", flag: "--retry-on=timeout", python: "retry_on='timeout'", script: "retryOn: ['timeout']",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.RetryOn = "timeout" },
		schedule: `"retry_on": "timeout"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.RetryOn == runopt.OnTimeout },
	},
	{
		fields: "RetryDelay", header: "X-Tandem-Retry-Delay: 780", flag: "--retry-delay=13m", python: "retry_delay=780", script: "retryDelay: 780e3",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.RetryDelay = 13 * time.Minute },
		schedule: `"retry_delay": "780"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.RetryDelay == 13*time.Minute },
	},
	{
		fields: "RequeueOnDrain", header: "X-Tandem-Requeue-On-Drain: true", flag: "--requeue-on-drain", python: "requeue_on_drain=True", script: "requeueOnDrain: true",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.RequeueOnDrain = true },
		schedule: `"requeue_on_drain": true`, isRepeated: true, isIn: func(s *storedRun) bool { return reflect.DeepEqual(s.kept.RequeueOnDrain, new(true)) },
	},
	{
		fields: "DeployWait", header: "X-Tandem-Deploy-Wait: 14m", flag: "--deploy-wait=14m", python: "deploy_wait=840", script: "deployWait: 840e3",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.DeployWait = 14 * time.Minute },
		schedule: `"deploy_wait": "14m"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.DeployWait == 14*time.Minute },
	},
	{
		fields: "Delay", header: "X-Tandem-Delay: 5h", flag: "--delay=5h", python: "delay=18000", script: "delay: 18000e3",
		inGo: func(o *cluster.RunOptions, _ *optionCase) { o.Delay = 5 * time.Hour },
		isIn: func(s *storedRun) bool { return s.NotBefore.Sub(s.Since).Round(time.Hour) == 5*time.Hour },
	},
	{
		fields: "ExpiresIn", header: "X-Tandem-Expires: 9h", flag: "--expires=9h", python: "expires=32400", script: "expires: 32400e3",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.ExpiresIn = 9 * time.Hour },
		schedule: `"expires": "9h"`, isIn: func(s *storedRun) bool { return s.Expires.Sub(s.Since).Round(time.Hour) == 9*time.Hour },
	},
	{
		fields: "Unique", header: "X-Tandem-Unique: $NAME", flag: "--unique=$NAME", python: "unique='$NAME'", script: "unique: '$NAME'",
		inGo:     func(o *cluster.RunOptions, c *optionCase) { o.Unique = c.name },
		schedule: `"unique": "$NAME"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.Unique == s.of.name },
	},
	{
		fields: "UniqueWhile", header: "X-Tandem-Unique-While: waiting", flag: "--unique-while=waiting", python: "unique_while='waiting'", script: "uniqueWhile: 'waiting'",
		inGo:       func(o *cluster.RunOptions, _ *optionCase) { o.UniqueWhile = "waiting" },
		isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.UniqueWhile == runopt.WhileWaiting },
	},
	{
		fields: "After AfterList", header: "X-Tandem-After: $A,$B", flag: "--after=$A --after=$B", python: "after=['$A', '$B']", script: "after: ['$A', '$B']",
		inGo: func(o *cluster.RunOptions, c *optionCase) {
			o.After = []string{c.awaited[0].String(), c.awaited[1].String()}
		},
		isRepeated: true, isIn: func(s *storedRun) bool { return s.After == runopt.ListID(s.of.awaited) },
	},
	{
		fields: "AfterAny", header: "X-Tandem-After-Any: true", flag: "--after-any", python: "after_any=True", script: "afterAny: true",
		inGo:       func(o *cluster.RunOptions, _ *optionCase) { o.AfterAny = true },
		isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.AfterAny },
	},
}, {
	// These also override what a function declares with "none".
	{
		fields: "LostAfter", header: "?lost_after=never", flag: "--lost-after=never", python: "lost_after='never'", script: "lostAfter: 'never'", mcp: "lost_after: never",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.LostAfter = -time.Hour },
		schedule: `"lost_after": "never"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.LostAfter == runopt.NeverLost },
	},
	{
		fields: "Retries", header: "X-Tandem-Retries: 0", flag: "--retries=0", python: "retries=0", script: "retries: 0",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.Retries = -1 },
		schedule: `"retries": 0`, isRepeated: true, isIn: func(s *storedRun) bool { return reflect.DeepEqual(s.kept.Retries, new(0)) },
	},
	{
		fields: "RequeueOnDrain", header: "X-Tandem-Requeue-On-Drain: false", flag: "--requeue-on-drain=false", python: "requeue_on_drain=False", script: "requeueOnDrain: false",
		schedule: `"requeue_on_drain": false`, isRepeated: true, isIn: func(s *storedRun) bool { return reflect.DeepEqual(s.kept.RequeueOnDrain, new(false)) },
	},
	{
		fields: "DeployWait", header: "X-Tandem-Deploy-Wait: 0", flag: "--deploy-wait=0s", python: "deploy_wait=0", script: "deployWait: 0",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.DeployWait = -time.Hour },
		schedule: `"deploy_wait": "0s"`, isRepeated: true, isIn: func(s *storedRun) bool { return s.kept.DeployWait < 0 },
	},
	{
		fields: "At", header: "X-Tandem-At: $AT", flag: "--at=$AT", python: "at='$AT'", script: "at: new Date('$AT')",
		inGo: func(o *cluster.RunOptions, c *optionCase) { o.At = c.at },
		isIn: func(s *storedRun) bool { return s.NotBefore.Equal(s.of.at) },
	},
	{
		fields: "ExpiresAt", header: "X-Tandem-Expires: " + optionTime, flag: "--expires=" + optionTime,
		python: "expires=datetime(2100, 1, 2, 3, 4, 5, tzinfo=timezone.utc)", script: "expires: new Date('" + optionTime + "')",
		isIn: func(s *storedRun) bool { return s.Expires.Equal(optionMoment) },
	},
	{
		fields: "After AfterTree", header: "X-Tandem-After-Tree: $A", flag: "--after-tree=$A", python: "after_tree='$A'", script: "afterTree: '$A'",
		inGo: func(o *cluster.RunOptions, c *optionCase) {
			o.After, o.AfterTree = []string{c.awaited[0].String()}, true
		},
		isIn: func(s *storedRun) bool { return s.After == s.of.awaited[0] && s.kept.AfterTree },
	},
}, {
	{
		fields: "AtLeastOnce", header: "X-Tandem-At-Least-Once: true", flag: "--at-least-once", python: "at_least_once=True", script: "atLeastOnce: true",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.AtLeastOnce = true },
		schedule: `"at_least_once": true`, isRepeated: true, isIn: func(s *storedRun) bool { return s.hasOnly(runopt.Options{AtLeastOnce: new(true)}) },
	},
}, {
	{
		fields: "AtMostOnce", header: "X-Tandem-At-Most-Once: true", flag: "--at-most-once", python: "at_most_once=True", script: "atMostOnce: true",
		inGo:     func(o *cluster.RunOptions, _ *optionCase) { o.AtMostOnce = true },
		schedule: `"at_most_once": true`, isRepeated: true, isIn: func(s *storedRun) bool { return s.hasOnly(runopt.Options{AtMostOnce: true}) },
	},
}, {
	// Single options override the preset, wherever they stand.
	{
		flag:   "--retries=0 --lost-after=never --at-least-once --retry-on=timeout --deploy-wait=0s",
		python: "retries=0, lost_after='never', at_least_once=True, retry_on='timeout', deploy_wait=0",
		script: "retries: 0, lostAfter: 'never', atLeastOnce: true, retryOn: ['timeout'], deployWait: 0",
		inGo: func(o *cluster.RunOptions, _ *optionCase) {
			*o = cluster.RunOptions{Retries: -1, LostAfter: -1, AtLeastOnce: true, RetryOn: "timeout", DeployWait: -1}
		},
		schedule:   `"retries": 0, "lost_after": "never", "at_least_once": true, "retry_on": "timeout", "deploy_wait": "0s"`,
		isRepeated: true, isIn: func(s *storedRun) bool {
			return s.hasOnly(runopt.Options{AtLeastOnce: new(true), Retries: new(0), LostAfter: runopt.NeverLost, RetryOn: runopt.OnTimeout, DeployWait: -1})
		},
	},
}, {
	{
		fields: "AtLeastOnce", header: "X-Tandem-At-Least-Once: false", flag: "--at-least-once=false", python: "at_least_once=False", script: "atLeastOnce: false",
		schedule: `"at_least_once": false`, isRepeated: true, isIn: func(s *storedRun) bool { return s.hasOnly(runopt.Options{AtLeastOnce: new(false)}) },
	},
}}

// hasOnly reports whether s has the options given, and no entrance has added others.
func (s *storedRun) hasOnly(given runopt.Options) bool {
	given.Timeout = s.kept.Timeout
	return reflect.DeepEqual(s.kept, given)
}

func TestOptions_eachHasARow(t *testing.T) {
	t.Parallel()
	rows := slices.Concat(optionTable...)
	for field := range reflect.TypeFor[runopt.Options]().Fields() {
		if !slices.ContainsFunc(rows, func(r optionRow) bool { return slices.Contains(strings.Fields(r.fields), field.Name) }) {
			t.Errorf("no row sets %s", field.Name)
		}
	}
}

// An optionEntrance queues a run of failing/run, or adds a schedule for it, with the options of a case.
type optionEntrance struct {
	name     string
	has      func(optionRow) bool
	queue    func(*optionCase) (id string)
	schedule func(*optionCase) // Nil if it adds no schedules.
	missing  error             // Why this machine cannot try it.
}

// An optionCase is one run or schedule.
type optionCase struct {
	*runCluster
	reader  *cluster.Node
	rows    []optionRow
	name    string
	at      time.Time
	awaited []identity.UUID
	older   identity.UUID // A waiting run of the group name.
}

func TestOptions_reachTheStoreARetryAndAScheduleThroughEachEntrance(t *testing.T) {
	t.Parallel()
	o := newRunCluster(t)
	o.write("pools.yaml", "pools:\n  failing: {command: [sh, -c, 'exit 1'], protocol: lines}\n  sh: {command: [sh, -c], protocol: lines}\n")
	o.write("tools.yaml", optionTools())
	o.openGate("tools")
	o.worker("a")
	n, err := cluster.Start(soon(t), cluster.Config{Name: "alice", Owner: "alice", LinkTimeout: linkTimeout(), Join: o.registrar.NATS, Keys: o.path("keys")})
	o.check(err)
	t.Cleanup(func() { _ = n.Close() })
	for i, e := range optionEntrances(o, n) {
		t.Run(e.name, func(t *testing.T) {
			if e.missing != nil {
				t.Skip(e.missing)
			}
			own := *o
			own.T = t
			for set, rows := range optionTable {
				c := &optionCase{runCluster: &own, reader: n, name: fmt.Sprintf("case-%d-%d", i, set), at: time.Now().Add(48 * time.Hour).UTC().Truncate(time.Second)}
				c.rows = slices.DeleteFunc(slices.Clone(rows), func(r optionRow) bool { return !e.has(r) })
				if len(c.rows) == 0 {
					continue
				}
				c.tryRun(e)
				if e.schedule != nil {
					c.trySchedule(e)
				}
			}
		})
	}
}

func (c *optionCase) tryRun(e optionEntrance) {
	const later = "X-Tandem-Delay: 99h"
	c.awaited = []identity.UUID{c.post("/v1/actors/failing/run", later).ID, c.post("/v1/actors/failing/run", later).ID}
	c.older = c.post("/v1/actors/failing/run", later, "X-Tandem-Group: "+c.name).ID
	var id identity.UUID
	c.check(id.UnmarshalText([]byte(strings.TrimSpace(e.queue(c)))))
	c.expect("the stored run", id, func(optionRow) bool { return true })
	c.send("DELETE", "/v1/runs/"+id.String(), "", new(any))
	retry := c.post("/v1/runs/" + id.String() + "/retry")
	c.expect("the retry", retry.ID, func(r optionRow) bool { return r.isRepeated })
	if s := c.stored(retry.ID); s.NotBefore.After(time.Now().Add(time.Hour)) || !s.Expires.IsZero() {
		c.Errorf("the retry has the times of the first run: %+v", s)
	}
}

func (c *optionCase) trySchedule(e optionEntrance) {
	c.name += "-ticks"
	c.rows = slices.DeleteFunc(c.rows, func(r optionRow) bool { return r.schedule == "" })
	e.schedule(c)
	var state struct {
		LastRun identity.UUID `json:"last_run"`
	}
	c.send("POST", "/v1/schedules/"+c.name+"/run", "", &state)
	c.expect("the run of the schedule", state.LastRun, func(optionRow) bool { return true })
}

// expect checks the rows that apply against the store's record of a run.
func (c *optionCase) expect(what string, id identity.UUID, applies func(optionRow) bool) {
	s := c.stored(id)
	for _, row := range c.rows {
		if applies(row) && !row.isIn(s) {
			c.Errorf("%s lacks %s: %+v", what, row.flag, s)
		}
	}
}

func (c *optionCase) stored(id identity.UUID) *storedRun {
	record, err := c.reader.Internal(door.Key{}).Journal().FindRecord(soon(c.T), id)
	c.check(err)
	s := &storedRun{Run: record.Run, of: c}
	c.check(json.Unmarshal(record.Options, &s.kept))
	return s
}

// spelled returns one spelling of all rows of c.
func (c *optionCase) spelled(spelling func(optionRow) string) (all []string) {
	fill := strings.NewReplacer("$NAME", c.name, "$AT", c.at.Format(time.RFC3339), "$A", c.awaited[0].String(), "$B", c.awaited[1].String())
	for _, row := range c.rows {
		all = append(all, fill.Replace(spelling(row)))
	}
	return all
}

func (c *optionCase) post(path string, headers ...string) (run journal.Run) {
	c.send("POST", path, "{}", &run, headers...)
	return run
}

func (c *optionCase) send(method, path, body string, answer any, headers ...string) {
	c.Helper()
	status, text := c.answer("alice", method, c.url+path, body, append(headers, "Content-Type: application/json")...)
	if status >= 300 {
		c.Fatalf("%s %s: %s", method, path, text)
	}
	c.check(json.Unmarshal([]byte(text), answer))
}

const optionCron = "0 0 29 2 *"

func optionEntrances(o *runCluster, n *cluster.Node) []optionEntrance {
	_, noPython := exec.LookPath("python3")
	_, noNode := exec.LookPath("nodejs")
	_, noCompiler := os.Stat(typescriptCompiler)
	connection, err := goclient.New(goclient.Config{URL: o.url, Token: o.tokens["alice"]})
	o.check(err)
	o.Cleanup(func() { _ = connection.Close() })
	all := func(optionRow) bool { return true }
	return []optionEntrance{
		{name: "MCP", has: func(r optionRow) bool { return r.mcp != "" }, queue: optionsByTool}, // optionTools expects it first.
		{name: "HTTP", has: func(r optionRow) bool { return r.header != "" }, queue: optionsByHTTP, schedule: func(c *optionCase) {
			members := strings.Join(c.spelled(func(r optionRow) string { return r.schedule }), ", ")
			c.send("PUT", "/v1/schedules/"+c.name, fmt.Sprintf(`{"cron": %q, "actor": "failing", "arg": {}, %s}`, optionCron, members), new(any))
		}},
		optionsByCommand("command", "--as", "alice"),
		optionsByCommand("command with a token", "--gateway", o.url, "--token-file", o.path("alice"), "--as", "alice"),
		optionsInGo("Go node", n.Named("failing")),
		optionsInGo("Go client", connection.Named("failing")),
		{
			name: "Python", has: all, missing: noPython,
			queue:    func(c *optionCase) string { return c.inPython(`print(client.start("failing/run", {}, %s).id)`) },
			schedule: func(c *optionCase) { c.inPython(`client.add_schedule(name, "failing/run", {}, cron=cron, %s)`) },
		},
		{
			name: "TypeScript", has: all, missing: errors.Join(noNode, noCompiler),
			queue: func(c *optionCase) string {
				return c.inTypeScript(`console.log((await client.start("failing/run", {}, {%s})).id);`)
			},
			schedule: func(c *optionCase) {
				c.inTypeScript(`await client.addSchedule(name, "failing/run", {arg: {}, cron, %s});`)
			},
		},
	}
}

// optionTools returns the settings of a tool for each case of the first entrance.
func optionTools() string {
	tools := "tools:\n"
	for set, rows := range optionTable {
		name := fmt.Sprint("case-0-", set)
		tools += "  " + name + ": {description: Fails., actor: failing, detach: true"
		for _, row := range rows {
			if row.mcp != "" {
				tools += ", " + strings.ReplaceAll(row.mcp, "$NAME", name)
			}
		}
		tools += "}\n"
	}
	return tools
}

func optionsByTool(c *optionCase) string {
	result, err := (&tracedCancel{runCluster: *c.runCluster}).session().CallTool(soon(c.T), &mcp.CallToolParams{Name: c.name})
	c.check(err)
	run, _ := result.StructuredContent.(map[string]any)
	if result.IsError || run["id"] == nil {
		c.Fatalf("the tool gives %+v, %+v", result.Content[0], run)
	}
	return fmt.Sprint(run["id"])
}

func optionsByHTTP(c *optionCase) string {
	path, headers := "/v1/actors/failing/run", c.spelled(func(r optionRow) string { return r.header })
	isQuery := func(text string) bool { return strings.HasPrefix(text, "?") }
	if i := slices.IndexFunc(headers, isQuery); i >= 0 {
		path += headers[i]
	}
	return c.post(path, slices.DeleteFunc(headers, isQuery)...).ID.String()
}

func optionsByCommand(name string, way ...string) optionEntrance {
	command := func(c *optionCase, args ...string) string {
		flags := strings.Fields(strings.Join(c.spelled(func(r optionRow) string { return r.flag }), " "))
		stdout, stderr, code := run(c.T, c.env, "tandem", slices.Concat(args, []string{"--json", "{}"}, flags, way)...)
		if code != 0 {
			c.Fatalf("tandem %s exits with %d: %s", args[0], code, stderr)
		}
		return stdout
	}
	return optionEntrance{
		name: name, has: func(optionRow) bool { return true },
		queue:    func(c *optionCase) string { return command(c, "exec", "failing/run", "-d") },
		schedule: func(c *optionCase) { command(c, "schedule", "add", c.name, "failing/run", "--cron", optionCron) },
	}
}

func optionsInGo(name string, p *cluster.Portal) optionEntrance {
	const endpoint = cluster.Func[map[string]any, any]("run")
	options := func(c *optionCase) (o cluster.RunOptions) {
		for _, row := range c.rows {
			row.inGo(&o, c)
		}
		return o
	}
	return optionEntrance{
		name: name, has: func(r optionRow) bool { return r.inGo != nil },
		queue: func(c *optionCase) string {
			run, err := endpoint.Queue(soon(c.T), p, map[string]any{}, options(c))
			c.check(err)
			return run.ID()
		},
		schedule: func(c *optionCase) {
			c.check(endpoint.Schedule(soon(c.T), p, c.name, map[string]any{}, cluster.Schedule{Cron: optionCron, Options: options(c)}))
		},
	}
}

// inPython runs a statement whose %s stands for the options, and returns what it prints.
func (c *optionCase) inPython(statement string) string {
	const prelude = `import sys, tandem
from datetime import datetime, timezone
url, token, name, cron = sys.argv[1:]
with tandem.Client(url, token) as client:
    `
	options := strings.Join(c.spelled(func(r optionRow) string { return r.python }), ", ")
	script := prelude + fmt.Sprintf(statement, options)
	return runIn(c.T, ".", []string{"PYTHONPATH=../clients/python/src"}, "python3", "-B", "-c", script, c.url, c.tokens["alice"], c.name, optionCron)
}

// inTypeScript is like inPython.
func (c *optionCase) inTypeScript(statement string) string {
	const prelude = `import { Client } from "./dist/index.js";
const [url, token, name, cron] = process.argv.slice(2);
const client = new Client({ url, token });
`
	if _, err := os.Stat(c.path("dist")); err != nil {
		compileCancelScript(c.runCluster)
	}
	c.write("options.js", prelude+fmt.Sprintf(statement, strings.Join(c.spelled(func(r optionRow) string { return r.script }), ", ")))
	return runIn(c.T, ".", nil, "nodejs", c.path("options.js"), c.url, c.tokens["alice"], c.name, optionCron)
}
