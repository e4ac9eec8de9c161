package engine

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/stacks"
)

// A remoteRun stands for the side of an opening from another node. Its endpoint is the function itself.
type remoteRun func()

func (f remoteRun) Run(stacks.Label, *driver.Endpoint, *mailbox.Turn, []byte) { f() }
func (remoteRun) LeaveForCaller()                                             {}
func (remoteRun) IsLocal() bool                                               { return false }

// Every queued job begins once, whether those before it return, stay or end their worker, and also while the
// workers close.
func TestWorkers_noJobWaitsForAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var w workers
		release := make(chan struct{})
		ends := []func(){func() {}, func() { <-release }, runtime.Goexit}
		for _, isLast := range []bool{false, false, true} { // Later rounds find idle workers.
			begun := make([]atomic.Int32, 4*maxIdle)
			for i := range begun {
				w.run(job{endpoint: new(driver.Endpoint), side: remoteRun(func() { begun[i].Add(1); ends[i%len(ends)]() })})
			}
			if isLast {
				w.close()
			}
			synctest.Wait()
			for i := range begun {
				if n := begun[i].Load(); n != 1 {
					t.Errorf("job %d has begun %d times", i, n)
					break
				}
			}
		}
		close(release)
		w.running.Wait()
	})
}
