package enroll

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// mergedBothWays merges two servers' entries for one machine.
func mergedBothWays(t *testing.T, now time.Time, a, b Machine) []Machine {
	t.Helper()
	first, second := Ledger{Machines: []Machine{a}}, Ledger{Machines: []Machine{b}}
	got, other := first.merge(&second, now).Machines, second.merge(&first, now).Machines
	if !slices.Equal(got, other) {
		t.Fatalf("the servers disagree: %+v and %+v", got, other)
	}
	return got
}

func TestLedger_E14_keepsTheLatestPolicy(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	closed := Policy{time.Minute, Cordon{IsOn: true, At: now}}
	opened := Policy{time.Minute, Cordon{At: now.Add(time.Second)}}
	tied := Policy{Cordon: Cordon{At: now}}
	for _, c := range [][2]Policy{{{}, closed}, {opened, opened}, {tied, closed}} {
		if got := mergedBothWays(t, now, Machine{Policy: closed}, Machine{Policy: c[0]}); got[0].Policy != c[1] {
			t.Errorf("%+v makes the policy %+v", c[0], got[0].Policy)
		}
	}
}

func TestLedger_E15_forgetsOnlyExpiredMachines(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	later := now.Add(time.Hour)
	valid := Machine{Policy: Policy{RemoveAfter: time.Minute}}
	expired := Machine{Removal: Removal{At: now, By: byExpiry}}
	stolen := Machine{Removal: Removal{At: now, By: "alice"}}
	if got := mergedBothWays(t, now.Add(time.Second), valid, expired); len(got) != 1 || !got[0].IsRemoved() {
		t.Errorf("a new expiry leaves %+v", got)
	}
	if got := mergedBothWays(t, later, valid, expired); len(got) != 0 {
		t.Errorf("an old expiry leaves %+v", got)
	}
	if got := mergedBothWays(t, later, stolen, expired); !slices.Equal(got, []Machine{stolen}) {
		t.Errorf("an operator's removal becomes %+v", got)
	}
}

func TestMerge_marksAStoredMachineWhoseTokenIsEphemeral(t *testing.T) {
	t.Parallel()
	token := Token{Hash: strings.Repeat("a", 64), Kind: Join, RemoveAfter: time.Minute}
	l := Ledger{Tokens: []Token{token}, Machines: []Machine{{Hash: "1", Token: token.ID()}, {Hash: "2"}}}
	if got := l.merge(new(Ledger), time.Now()).Machines; got[0].RemoveAfter != time.Minute || got[1].RemoveAfter != 0 {
		t.Errorf("the machines are %+v, and only the first should be ephemeral", got)
	}
}

func TestExpire_sparesAMachineWhoseCloneHasJustJoined(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	builder := must(f.join(f.mint(Join), Applicant{Name: "builder", RemoveAfter: time.Minute}))
	due := f.State.Roster().Find(HashIn(builder.dir))
	clone := must(f.clone(builder, "spot", ""))
	must(0, f.State.Expire([]*Machine{due}))
	if got := f.identifies(clone); got != "spot" {
		t.Errorf("the server takes the clone for %q", got)
	}
}

func TestClone_joinsWithATokenAfterItsOriginalHasExpired(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	token := f.mint(Join)
	builder := must(f.join(token, Applicant{Name: "builder", RemoveAfter: time.Minute}))
	must(0, f.State.Expire([]*Machine{f.State.Roster().Find(HashIn(builder.dir))}))
	if got := f.identifies(builder) + f.identifies(must(f.clone(builder, "spot", token))); got != "spot" {
		t.Errorf("the server admits %q", got)
	}
}

func TestService_asksAMachineToTryAgainWhileTheLedgerIsLocked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		state, err := Create(t.TempDir(), nil)
		if err != nil {
			t.Fatal(err)
		}
		s := &Service{State: state, Log: slog.New(slog.DiscardHandler)}
		token, _, err := s.State.Mint(Token{Kind: Join})
		if err := errors.Join(err, s.Announce(Server{Name: "a", Host: "localhost"})); err != nil {
			t.Fatal(err)
		}
		lock, err := state.lock()
		if err != nil {
			t.Fatal(err)
		}
		defer lock.Close()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, pathEnroll, strings.NewReader(`{"kind": "join", "host": "localhost"}`))
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set(headerBuild, release.Own().Word())
		w := httptest.NewRecorder()
		s.At(PortAll).Handler.ServeHTTP(w, r)
		if w.Code != http.StatusServiceUnavailable {
			t.Errorf("the answer is %d: %s", w.Code, w.Body)
		}
	})
}

func TestForgetExpired_E15_waitsForAllServers(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	stale := f.addServer("b")
	spot := must(f.join(f.mint(Join), Applicant{Name: "spot", RemoveAfter: time.Minute}))
	away := stale.self.Swap(nil)
	l := must(f.State.update(func(l *Ledger) error {
		l.remove(HashIn(spot.dir), Removal{At: time.Now().UTC().Add(-time.Hour), By: byExpiry})
		return nil
	}))
	if err := f.State.ForgetExpired(t.Context()); err == nil || len(f.State.Roster().Machines) != 1 {
		t.Errorf("the expiry is not kept for a server that is away: %v", err)
	}
	if got := l.merge(new(Ledger), time.Now().Add(keepUntold)).Machines; len(got) != 0 {
		t.Errorf("the wait has no end: %+v", got)
	}
	stale.self.Store(away)
	must(0, stale.State.Tell(t.Context()))
	if got := f.identifies(spot) + stale.identifies(spot); got != "" {
		t.Errorf("the servers admit %q", got)
	}
	must(0, f.State.ForgetExpired(t.Context()))
	must(0, stale.State.ForgetExpired(t.Context()))
	if got := slices.Concat(f.State.Roster().Machines, stale.State.Roster().Machines); len(got) != 0 {
		t.Errorf("the servers keep %+v", got)
	}
}
