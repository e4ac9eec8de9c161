package pool

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

const sharing = `
import multiprocessing, multiprocessing.shared_memory

def share():
    global block, lock
    block = multiprocessing.shared_memory.SharedMemory(create=True, size=1)
    lock = multiprocessing.get_context("spawn").Lock()
    return f"/dev/shm/{block.name} /dev/shm/sem.{lock._semlock.name[1:]}"
`

func TestPool_aDeadWorkerLeavesNoSharedMemory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isForked bool
		memory   Bytes
		end      string
	}{
		"SIGTERM":        {end: "os.killpg(0, signal.SIGTERM)"},
		"forked, killed": {isForked: true, end: "os.kill(os.getppid(), signal.SIGTERM), time.sleep(1000)"},
		"out of memory":  {memory: 100 << 20, end: "len(b'x' * (1 << 30))"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := os.Stat("/sys/fs/cgroup/memory/memory.limit_in_bytes"); err != nil && c.memory > 0 {
				t.Skip("needs cgroup v1: with v2, the kernel also kills the tracker")
			}
			cfg := forked(t, sharing)
			cfg.Fork, cfg.Limits.Memory = c.isForked, c.memory
			s := open(t, needs(t, cfg))
			testkit.WithSlack(t, func(time.Duration) (err error) { // On a busy machine, the tracker may run out of time.
				paths := strings.Fields(s.eval("share()"))
				for _, path := range paths {
					if _, err := os.Stat(path); err != nil {
						t.Fatal(err)
					}
				}
				if _, err := pythonValue.Call(s.ctx(), s.to, c.end); err == nil {
					t.Fatal("the worker has survived")
				}
				for _, path := range paths {
					if os.Remove(path) == nil {
						err = fmt.Errorf("%s was left", path)
					}
				}
				return err
			})
		})
	}
}
