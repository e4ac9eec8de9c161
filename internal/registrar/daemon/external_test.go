package daemon

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/external"
)

// length returns how long a text is.
const length = cluster.Func[string, int]("length")

func lengthOf(_ context.Context, text string) (int, error) { return len(text), nil }

// wantLengths calls actor with a small text and a large one.
func wantLengths(ctx context.Context, t *testing.T, from *cluster.Node, actor string) {
	t.Helper()
	p, err := from.WaitFor(ctx, actor)
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{10, 3 << 20} {
		if got, err := length.Call(ctx, p, strings.Repeat("x", size)); got != size || err != nil {
			t.Errorf("length of %d bytes: %d, %v", size, got, err)
		}
	}
}

// An account may take only small messages. Values of any size get through nevertheless, and registrars
// copy and find more actors than fit into one message.
func TestExternal_smallMessagesSuffice(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	e := external.Start(t, `no_auth_user: any, accounts { A { users: [{user: any, password: any}], limits { max_payload: 64K } } }`, nil)
	_, end := start(t, Config{NATS: e.ClientURL()})
	one := node(t, cluster.Config{Name: "one", Join: e.ClientURL()})
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	for range 1500 {
		if _, err := one.Spawn(ctx, "same", length.Serve(lengthOf)); err != nil {
			t.Fatal(err)
		}
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}
	r, _ := start(t, Config{NATS: e.ClientURL()}) // It gets all of them at once.
	two := node(t, cluster.Config{Name: "two", Join: e.ClientURL()})
	wantLengths(ctx, t, two, "same")
	testkit.Eventually(t, "ready", func() bool { status, _ := readyz(t, r); return status == http.StatusOK })
}

// Limits are lowered while all runs. Calls work again after that, or say what to set.
func TestExternal_limitsAreLowered(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	e := external.Start(t, `max_payload: 1M`, nil)
	r, _ := start(t, Config{NATS: e.ClientURL()})
	one := node(t, cluster.Config{Name: "one", Join: e.ClientURL()})
	two := node(t, cluster.Config{Name: "two", Join: e.ClientURL()})
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	if _, err := one.Spawn(ctx, "actor", length.Serve(lengthOf)); err != nil {
		t.Fatal(err)
	}
	wantLengths(ctx, t, two, "actor")
	e.Reload(`max_payload: 64K`)
	p, err := two.Find(ctx, "actor")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := length.Call(ctx, p, strings.Repeat("x", 500_000)); err != nil && !strings.Contains(err.Error(), "max_payload") {
		t.Errorf("the first call after the change: %v", err)
	}
	wantLengths(ctx, t, two, "actor")
	e.Reload(`max_payload: 64K, max_connections: -1`)
	testkit.Eventually(t, "the registrar says what is wrong", func() bool {
		status, text := readyz(t, r)
		return status == http.StatusServiceUnavailable && strings.Contains(text, "raise max_connections")
	})
	testkit.Eventually(t, "a node says what is wrong", func() bool {
		err := one.Err()
		return err != nil && strings.Contains(err.Error(), "raise max_connections")
	})
	e.Reload(`max_payload: 64K`)
	testkit.Eventually(t, "all are back", func() bool {
		status, _ := readyz(t, r)
		return status == http.StatusOK && one.Err() == nil && two.Err() == nil
	})
	wantLengths(ctx, t, two, "actor")
}

// A NATS server may take more than a second to accept a login.
func TestLongExternal_slowLogins(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.SkipIfShort(t)
	e := external.Start(t, ``, external.SlowLogin(1200*time.Millisecond))
	r, _ := start(t, Config{NATS: e.ClientURL()})
	testkit.Eventually(t, "the registrar is ready", func() bool { status, _ := readyz(t, r); return status == http.StatusOK })
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	n := node(t, cluster.Config{Name: "one", Join: e.ClientURL()})
	if _, err := n.Spawn(ctx, "actor", length.Serve(lengthOf)); err != nil { // A registrar has acknowledged it.
		t.Error(err)
	}
}

// Messages are small, logins take nearly as long as NATS allows, and then limits are lowered.
func TestLongExternal_allAtOnce(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	const usual = `max_payload: 64KB`
	e := external.Start(t, usual, external.SlowLogin(1800*time.Millisecond))
	r, _ := start(t, Config{NATS: e.ClientURL()})
	one := node(t, cluster.Config{Name: "one", Join: e.ClientURL()})
	two, err := cluster.Start(t.Context(), cluster.Config{Name: "two", Join: e.ClientURL()}) // With the default timeout.
	if err != nil {
		t.Fatal(err)
	}
	defer two.Close()
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	defer stop()
	actor, err := one.Spawn(ctx, "actor", length.Serve(lengthOf))
	if err != nil {
		t.Fatal(err)
	}
	wantLengths(ctx, t, two, "actor")
	says := func(setting string) {
		testkit.Eventually(t, "all say to raise "+setting, func() bool {
			_, text := readyz(t, r)
			return strings.Contains(text, "raise "+setting) && strings.Contains(fmt.Sprint(one.Err()), "raise "+setting)
		})
	}
	works := func() {
		testkit.Eventually(t, "all are back", func() bool { return isReady(r) && one.Err() == nil && two.Err() == nil })
		wantLengths(ctx, t, two, "actor")
	}
	e.Reload(usual + `, max_connections: -1`)
	says("max_connections")
	e.Reload(usual)
	works()
	for _, step := range []struct{ limit, size int }{{64_000, 65_000}, {16_000, 30_000}} {
		e.Reload(fmt.Sprint("max_payload: ", step.limit))
		_, err := length.Call(ctx, two.Portal(actor.ID()), strings.Repeat("x", step.size))
		t.Logf("max_payload %d: the first call that is larger: %v", step.limit, err)
		if err != nil && !strings.Contains(err.Error(), "max_payload") {
			t.Error("its error does not name max_payload")
		}
		wantLengths(ctx, t, two, "actor")
	}
	if err := two.Err(); !strings.Contains(fmt.Sprint(err), "raise max_payload") {
		t.Errorf("with too small a limit, the node says %v", err)
	}
}
