//go:build linux

package e2e_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var churn = flag.Int("churn", 0, "measure a registrar's memory after so many actors and nodes have come and gone")

// One node has very many actors at once and leaves. Then as many nodes come and go, each with an
// actor. When the registrar has forgotten them, it has about as much memory as at its start.
//
// Growth is that of anonymous memory. The kernel may take pages of the binary away, which would hide it.
func TestFigures_churn(t *testing.T) {
	if *churn == 0 {
		t.Skip("no -churn")
	}
	r := serve(t, "--state-dir", t.TempDir())
	testkit.Eventually(t, "readiness of the registrar", r.isReady)
	total, before := r.resident("at the start")
	many := r.join("many")
	inParallel(t, *churn, func(ctx context.Context, name string) error {
		_, err := many.Spawn(ctx, name)
		return err
	})
	r.resident("with all actors")
	if err := many.Close(); err != nil {
		t.Error(err)
	}
	inParallel(t, *churn, func(ctx context.Context, name string) error {
		n, err := cluster.Start(ctx, cluster.Config{Name: name, Join: r.NATS})
		if err != nil {
			return err
		}
		_, err = n.Spawn(ctx, name)
		return errors.Join(err, n.Close())
	})
	_, after := r.resident("when all nodes have left")
	for minute := range 18 {
		<-time.After(time.Minute)
		_, after = r.resident(fmt.Sprintf("after minute %d", minute+1))
	}
	if after-before > total*3/10 {
		t.Errorf("%d kB have grown by %d kB, want 30 %% at most", total, after-before)
	}
}

// inParallel calls do with n different names.
func inParallel(t *testing.T, n int, do func(ctx context.Context, name string) error) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range 32 {
		wg.Go(func() {
			for i := next.Add(1); i <= int64(n) && !t.Failed(); i = next.Add(1) {
				ctx, stop := context.WithTimeout(t.Context(), testTimeout)
				if err := do(ctx, fmt.Sprint("visitor-", i)); err != nil {
					t.Error(err)
				}
				stop()
			}
		})
	}
	wg.Wait()
}

// resident logs and returns the registrar's resident memory, in kB.
func (r *registrar) resident(when string) (total, anonymous int) {
	r.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.PID))
	m := regexp.MustCompile(`VmRSS:\s*(\d+) kB\nRssAnon:\s*(\d+)`).FindStringSubmatch(string(status))
	if m == nil {
		r.t.Fatalf("no resident memory in %q: %v", status, err)
	}
	r.t.Logf("%s: %s kB resident, %s kB of them anonymous; %s", when, m[1], m[2], loadavg())
	return number(r.t, m[1]), number(r.t, m[2])
}
