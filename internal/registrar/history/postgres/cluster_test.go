package postgres

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func cluster(fingerprints ...string) Config {
	return Config{Cluster: func() []string { return fingerprints }}
}

func TestStore_P7_servesOneClusterUntilItIsAssigned(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	if _, err := Assign(t.Context(), address(t, url), "other"); err == nil {
		t.Error("a database without a history is assigned")
	}
	commitOnce(t, open(t, url, cluster("old")), waiting())
	open(t, url, cluster("new", "old"))
	rotated := open(t, url, cluster("new"))
	wantOpen(t, rotated, 1, 0)
	awaitProblem(t, start(t, url, cluster(NoKeys)), "database assign no-keys")
	other := start(t, url, cluster("other"))
	awaitProblem(t, other, "database assign other")
	if _, err := other.BusyNodes(t.Context()); err == nil || other.Write(t.Context(), nil) == nil {
		t.Error("another cluster uses the tables")
	}
	pgtest.Exec(t, url, `UPDATE tandem_term SET renewed = 'infinity', pid = NULL`)
	if _, err := Assign(t.Context(), address(t, url), "other"); !errors.Is(err, ErrInUse) {
		t.Errorf("beside a registrar: %v", err)
	}
	pgtest.Exec(t, url, endLeaderTerm)
	_, err := Assign(t.Context(), address(t, url), "other")
	check(t, err)
	wantOpen(t, other, 1, 1)
	awaitProblem(t, rotated, "belongs to another cluster")
}

func TestAdmit_P7_leavesTablesWithoutKeysToTheirUser(t *testing.T) {
	t.Parallel()
	friend, stranger := identity.New(), identity.New()
	for fingerprint, stored := range map[string][]string{NoKeys: {NoKeys}, "beside release 0.4": nil} {
		m, now := member{fingerprints: []string{fingerprint}}, time.Now()
		for i, step := range []struct {
			holder         identity.UUID
			isHeld, admits bool
		}{{stranger, true, false}, {stranger, true, false}, {stranger, false, false}, {friend, true, true}, {stranger, true, true}} {
			now = now.Add(2 * strangerTime)
			err := m.admit(now, &summary{cluster: stored, holder: step.holder, isHeld: step.isHeld}, []identity.UUID{friend})
			if (err == nil) != step.admits {
				t.Errorf("%s, step %d: %v", fingerprint, i, err)
			}
		}
	}
}
