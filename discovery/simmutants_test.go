package discovery

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A mutant is the core with one rule broken. All are compiled into one program, and an environment variable selects
// one.
type mutant struct {
	name      string
	file      string
	good, bad string // in bad, MUTANT stands for isMutant(n)
}

var mutants = []mutant{
	{
		"a tombstone ends without a new incarnation", "core_registry.go",
		"ts.Inc < inst.head.Inc {\n\t\tr.liftTombstone", "(MUTANT || ts.Inc < inst.head.Inc) {\n\t\tr.liftTombstone",
	},
	{"a stale snapshot is taken", "core_registry.go", "if u.Head.Seq < max(inst.log.Seq, p.head.Seq) {", "if !MUTANT && u.Head.Seq < max(inst.log.Seq, p.head.Seq) {"},
	{"no confirmation is requested", "core_liveness.go", "case c.registrars.needsConfirmation():", "case !MUTANT && c.registrars.needsConfirmation():"},
	{"silence counts as confirmation", "core_confirm.go", "t.deadVotes > 0 && !t.vetoed", "(MUTANT || t.deadVotes > 0) && !t.vetoed"},
	{"evictions are never blocked", "core_liveness.go", "case c.draining:\n", "case MUTANT:\n\t\treturn f\n\tcase c.draining:\n"},
	{"a mass failure does not suspend evictions", "core_massfailure.go", "c.massFailure = suspects > 0", "c.massFailure = !MUTANT && suspects > 0"},
	{"no instance can refute", "core_registry.go", "inst.head.Inc = max(inst.head.Inc, h.Inc)\n", "if !MUTANT {\n\t\tinst.head.Inc = max(inst.head.Inc, h.Inc)\n\t}\n"},
	{
		"an operation is applied behind a gap", "core_registry.go", "if !ok {\n\t\t\tbreak\n",
		"for seq, s := range inst.ahead {\n\t\t\tif MUTANT && (!ok || seq < step.Seq) {\n\t\t\t\tstep, ok = s, true\n\t\t\t}\n\t\t}\n\t\tif !ok {\n\t\t\tbreak\n",
	},
	{"tombstones are dropped with the replica", "core_registry.go", "\tdelete(r.instances, inst.head.Node.UUID)\n", "\tdelete(r.instances, inst.head.Node.UUID)\n\tif MUTANT {\n\t\tdelete(r.tombstones, inst.head.Node.UUID)\n\t}\n"},
	{"any node writes to any log", "core_handle.go", "return isNodeSubject(in.subject, c.logPrefix, node) ||", "return MUTANT || isNodeSubject(in.subject, c.logPrefix, node) ||"},
	{"gossip overrides direct contact", "core_handle.go", "!ts.IsFinal() && c.isHeard(now, inst):", "!MUTANT && !ts.IsFinal() && c.isHeard(now, inst):"},
	{"what is missing is acknowledged", "core_handle.go", "} else if in.reply != \"\" {", "}\n\tif (MUTANT || !inst.isBehind()) && in.reply != \"\" {"},
	{"one round is enough", "core_liveness.go", "now.Sub(inst.absentSince) < secondRoundDelay:", "!MUTANT && now.Sub(inst.absentSince) < secondRoundDelay:"},
	{"watchers miss a restored node", "core_liveness.go", "\tif restored {", "\tif restored && !MUTANT {"},
	{"no instance is probed", "core_liveness.go", "if now.Before(c.pausedUntil) {", "if MUTANT || now.Before(c.pausedUntil) {"},
	{"gaps are not pulled", "core_handle.go", "if !c.isPullDue(now, inst) {", "if MUTANT || !c.isPullDue(now, inst) {"},
	{"a paused registrar trusts its stale view", "core_liveness.go", "case now.Sub(c.lastTick) > c.beat:", "case !MUTANT && now.Sub(c.lastTick) > c.beat:"},
	{
		"a mass failure lasts until no instance is suspect", "core_massfailure.go", "c.failing > max(massFailureMin, c.live*3/10)\n",
		"(MUTANT && c.massFailure || c.failing > max(massFailureMin, c.live*3/10))\n",
	},
	{"a restart counts as a failure", "core_massfailure.go", "case inst.replaced:", "case !MUTANT && inst.replaced:"},
	{"a live instance counts as restarted", "core_liveness.go", "inst.lastHeard, inst.replaced = now, false", "inst.lastHeard, inst.replaced = now, MUTANT"},
	{"an actor stays in the index", "core_replica.go", "\tdefault:\n\t\tdelete(x.names, s.name)", "\tcase MUTANT:\n\tdefault:\n\t\tdelete(x.names, s.name)"},
}

// mutantSeeds is how many seeds may pass before a mutant is caught.
const mutantSeeds = 5000

// TestLongSimulator_catchesEveryMutant checks that the simulator notices each broken rule.
func TestLongSimulator_catchesEveryMutant(t *testing.T) {
	testkit.Long(t)
	ctx, stop := context.WithTimeout(t.Context(), 8*time.Minute)
	defer stop()
	program := filepath.Join(t.TempDir(), "mutants")
	build := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay(t), "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	caught := regexp.MustCompile(`seed \d+.*?: (at .*) \(`)
	for i, m := range append([]mutant{{name: "no mutant"}}, mutants...) {
		test := "TestLongSimulator_invariantsHold"
		if i == 0 {
			test = "TestSimulator_invariantsHold"
		}
		run := exec.CommandContext(ctx, program, "-test.run", test)
		run.Env = append(os.Environ(), fmt.Sprintf("TANDEM_MUTANT=%d", i), fmt.Sprintf("TANDEM_TEST_LONG=%d", mutantSeeds/simLong))
		out, err := run.CombinedOutput()
		switch found := caught.FindSubmatch(out); {
		case i == 0 && err != nil:
			t.Fatalf("the simulation fails without a mutant:\n%s", out)
		case i > 0 && found == nil:
			t.Errorf("%s: not caught within %d seeds: %v\n%.2000s", m.name, mutantSeeds, err, out)
		case i > 0:
			t.Logf("%s: %s", m.name, found[0])
		}
	}
}

// overlay writes the sources that contain all mutants, and returns the file that
// says where they are.
func overlay(t *testing.T) string {
	t.Helper()
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	sources := map[string]string{"mutant.go": `package discovery

import (
	"os"
	"strconv"
)

var theMutant, _ = strconv.Atoi(os.Getenv("TANDEM_MUTANT"))

func isMutant(n int) bool { return n == theMutant }
`}
	for i, m := range mutants {
		text, ok := sources[m.file]
		if !ok {
			data, err := os.ReadFile(m.file)
			if err != nil {
				t.Fatal(err)
			}
			text = string(data)
		}
		if n := strings.Count(text, m.good); n != 1 {
			t.Fatalf("%s: what it changes stands %d times in %s, want once", m.name, n, m.file)
		}
		sources[m.file] = strings.Replace(text, m.good, strings.ReplaceAll(m.bad, "MUTANT", fmt.Sprintf("isMutant(%d)", i+1)), 1)
	}
	replace := make(map[string]string)
	for name, text := range sources {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		replace[filepath.Join(here, name)] = path
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
