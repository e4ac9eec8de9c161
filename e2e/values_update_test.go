//go:build unix

package e2e_test

import (
	"cmp"
	"flag"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

var updateCommit = flag.String("update.commit", "", "commit of the commands in -update.from, if that is not the last release")

// prepareValuesAt is prepareValues for the release with that commit.
func prepareValuesAt(t *testing.T, rows []*valueRow, commit, commands string) *valuesRelease {
	t.Helper()
	if err := exec.CommandContext(soon(t), "git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("needs git, and a clone with the commit %s: %v", commit, err)
	}
	root, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	runBuildStep(t, "..", "git", "archive", "-o", archive, commit)
	runBuildStep(t, root, "tar", "-xf", archive)
	r := prepareValues(t, rows, "earlier", root, commands)
	r.env = []string{"VALUES_EARLIER=1"}
	return r
}

func (s *senders) stop() {
	for _, p := range s.programs {
		p.stop(syscall.SIGTERM)
	}
}

func (c *valuesCluster) replaceServer(r *valuesRelease) {
	c.server.stop(syscall.SIGTERM)
	c.startServer(r)
	c.server.prints(1, `node up`)
}

// An updateJudge compares arrivals with the table, and with those in a cluster of the earlier release alone.
type updateJudge struct {
	*senders // Today's.
	before   map[trip]arrival
}

// check fails the test unless each trip that was stored rightly is right. Another trip may also end in an error, or with the
// same wrong value as before.
func (j updateJudge) check(phase string, arrivals map[trip]arrival) {
	j.Helper()
	faults, counts := valueFaults{}, map[string]int{}
	for t, got := range arrivals {
		before, isKnown := j.before[t]
		switch fault := j.judge(t, got); {
		case fault == "":
			counts["right"]++
		case j.wasStoredRightly(t), isKnown && !got.isError && got != before:
			faults.add(t, phase+": "+fault)
			counts["wrong"]++
		case got.isError:
			counts["an error, and not right before"]++
		default:
			counts["as wrong as before"]++
		}
	}
	faults.report(j.T)
	if counts["right"] <= len(arrivals)/2 {
		j.Errorf("%s: most trips are not right, so the trial shows little", phase)
	}
	j.Logf("%s: %d trips: %v", phase, len(arrivals), counts)
}

func (j updateJudge) wasRight(t trip) bool {
	before, ok := j.before[t]
	return ok && j.judge(t, before) == ""
}

// wasStoredRightly also holds for a step that has misread a result, or that the release has lacked.
func (j updateJudge) wasStoredRightly(t trip) bool {
	// For readers in other languages, 0.7.0 has stored these bytes encoded twice, and nothing in the result says so.
	if t.row.name == "bytes that pydantic encodes" && t.way == "step" {
		return j.wasRight(t)
	}
	if _, hasSteps := j.before[t]; t.way == "step" && (!hasSteps || t.sender == "python-function") {
		t.way, t.reader = "queue", ""
	}
	return j.wasRight(t)
}

// withoutRejected leaves out the runs whose argument a worker may reject. After a restart of the server, such a run waits
// five minutes for other code.
func withoutRejected(trips []trip, before map[trip]arrival) []trip {
	return tripsWhere(trips, func(t trip) bool {
		_, refusal := t.wanted()
		return t.way == "call" || t.part == "result" || refusal == nil && !before[t].isError
	})
}

func tripsWhere(trips []trip, holds func(trip) bool) []trip {
	return slices.DeleteFunc(slices.Clone(trips), func(t trip) bool { return !holds(t) })
}

func TestLongValues_thatEarlierReleasesHaveStoredAreReadRightly(t *testing.T) {
	commands, rows := earlierRelease(t), readValueRows(t)
	old, today := prepareValuesAt(t, rows, cmp.Or(*updateCommit, lastRelease(t)), commands), prepareValues(t, rows, "today", "..", bin)
	perCluster := len(rows)
	if !old.hasGo { // That release keeps 256 schedules of an owner, and a value needs up to 20.
		perCluster = 12
	}
	for some := range slices.Chunk(rows, perCluster) {
		t.Run("from "+some[0].name, func(t *testing.T) { checkStoredValues(t, some, old, today) })
	}
}

// checkStoredValues has a cluster of the release old store the values of rows, updates it, and reads them.
func checkStoredValues(t *testing.T, rows []*valueRow, old, today *valuesRelease) {
	c := newValuesCluster(t, old)
	s, drain := c.startSenders(old), c.startActors(old)
	trips := tripsWhere(tripsOf(rows), func(t trip) bool {
		return t.way != "call" && (old.hasGo || languageOf(t.sender) != "go" && languageOf(t.actor) != "go")
	})
	// Steps have read results since the release that has brought Go.
	before := travelAll(tripsWhere(trips, func(t trip) bool { return old.hasGo || t.way != "step" }), s.travel)
	results := tripsWhere(trips, func(t trip) bool { return t.part == "result" && t.way != "schedule" })
	ended := travelAll(results, s.storeResult)
	drain()
	waiting := travelAll(withoutRejected(trips, before), s.store)
	s.stop()

	c.replaceServer(today)
	c.startActors(today)
	j := updateJudge{c.startSenders(today), before}
	for phase, stored := range map[string]map[trip]arrival{"results": ended, "waiting runs and schedules": waiting} {
		finish := func(t trip) arrival { return j.finish(t, stored[t]) }
		j.check(phase, travelAll(slices.Collect(maps.Keys(stored)), finish))
	}
}

// storeResult is like store, but waits for the end of the run.
func (s *senders) storeResult(t trip) arrival {
	run, o := s.store(t), t.order()
	if !run.isError {
		o.ID = run.text
		s.ask("wait", o) // The table also has runs that fail.
	}
	return run
}
