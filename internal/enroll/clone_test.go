package enroll

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// clone copies the key of m, and exchanges it at this server.
func (f *fixture) clone(m *Member, name, token string) (*Member, error) {
	c := *m
	c.dir = f.TempDir()
	must(0, os.WriteFile(c.dir+"/"+keys.Node, []byte(m.key()), 0o600))
	return &c, c.ReplaceCopiedKey(f.Context(), []string{f.client.Addr}, token, NewApplicant(name, nil))
}

func TestClone_withATokenIsIndependent(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	token := f.mint(Join)
	builder := must(f.join(token, Applicant{Name: "builder"}))
	named, twin := must(f.clone(builder, "spot", token)), must(f.clone(builder, "builder", token))
	must(f.DecideClones(HashIn(builder.dir)[:idDigits], "", "ann"))
	must(f.Remove(HashIn(builder.dir), Removal{By: "ann", WasUp: true}))
	must(f.Remove(HashIn(twin.dir), Removal{By: "ann", WasUp: true}))
	late := must(f.clone(builder, "builder", token))
	if f.identifies(named) != "spot" || !strings.HasPrefix(f.identifies(late), "builder-") {
		t.Errorf("the clones are %q and %q", f.identifies(named), f.identifies(late))
	}
	if _, err := f.clone(builder, "thief", ""); !hasCode(err, CodeRemoved) {
		t.Errorf("a removed key gets %v", err)
	}
}

func TestClone_withoutATokenOutlastsItsOriginalOnlyIfApproved(t *testing.T) {
	t.Parallel()
	for choice, want := range map[string]string{KeepClones: "bcd", RemoveClones: "d"} {
		f := newServer(t, "a", nil)
		token := f.mint(Join)
		a := must(f.join(token, Applicant{Name: "a"}))
		b, d := must(f.clone(a, "b", "")), must(f.clone(a, "d", ""))
		c := must(f.clone(b, "c", ""))
		must(f.join(token, NewApplicant("d", d)))
		stripped := must(f.State.Ledger()) // As a server of an earlier release sends it back.
		for i := range stripped.Machines {
			stripped.Machines[i].Descent = Descent{}
		}
		must(f.State.merge(&stripped))

		hash := HashIn(a.dir)
		if _, err := f.DecideClones(hash[:idDigits], "", "ann"); !hasCode(err, CodeHasClones) || !f.State.Roster().HasClones(hash) {
			t.Errorf("without a choice: %v", err)
		}
		names := must(f.DecideClones(hash[:idDigits], choice, "ann"))
		must(f.Remove(hash, Removal{By: "ann"}))
		if got := f.identifies(b) + f.identifies(c) + f.identifies(d); got != want || !slices.Equal(names, []string{"b", "c"}) {
			t.Errorf("%s concerns %q, and leaves %q; want %q", choice, names, got, want)
		}
	}
}

func TestClone_ofARemovedKeyEndsWhenTheServersMeet(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	untold := f.addServer("b")
	stolen := must(f.join(f.mint(Join), Applicant{Name: "a"}))
	must(f.Remove(HashIn(stolen.dir), Removal{By: "ann"}))
	thief := must(untold.clone(stolen, "thief", ""))
	if got := f.identifies(thief) + untold.identifies(thief); got != "" {
		t.Errorf("the servers admit %q", got)
	}
}

func TestClone_beginsWithTheCordonOfItsOriginal(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	token := f.mint(Join)
	gpu := must(f.join(token, Applicant{Name: "gpu"}))
	isCordoned := func(token string) bool {
		clone := must(f.clone(gpu, "gpu", token))
		return f.State.Roster().Find(HashIn(clone.dir)).Cordon.IsOn
	}
	must(f.State.SetCordon(HashIn(gpu.dir), Cordon{IsOn: true}))
	if !isCordoned(token) || !isCordoned("") {
		t.Error("a clone is open to new work")
	}
	must(f.Remove(HashIn(gpu.dir), Removal{By: "ann"}))
	if isCordoned(token) {
		t.Error("a clone has the cordon of a removed machine")
	}
}
