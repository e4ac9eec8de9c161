//go:build unix

package worker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestPython_aPoolOfThreadsCountsOnlyWhileItHasWorkOfTheJob(t *testing.T) {
	t.Parallel()
	for i, python := range append(filepath.SplitList(os.Getenv("TANDEM_TEST_PYTHON")), cmp.Or(os.Getenv("PYTHON"), "python3")) {
		t.Run(fmt.Sprintf("interpreter %d", i), func(t *testing.T) {
			t.Parallel()
			h := startProgram(t, true, 1, python, "testdata/pools.py")
			h.call("ways", "null")
			var ways []string // Those whose libraries are installed.
			if err := json.Unmarshal(h.want(KindResult).Value, &ways); err != nil {
				t.Fatal(err)
			}
			t.Log(python, ways)
			for _, way := range ways {
				if f := h.cancel(h.begin("use", fmt.Sprintf(`{"way":%q,"ends":true}`, way)), testkit.Timeout); !f.Clean {
					t.Errorf("%s: not clean after the call has ended: %s", way, f.Left)
				}
				if h.cancel(h.begin("use", fmt.Sprintf(`{"way":%q,"ends":false}`, way)), 20*time.Millisecond).Clean {
					t.Errorf("%s: clean while the call goes on", way)
				}
				h.wantResult("release", "null", "null")
			}
			for _, what := range []string{"queued call", "thread that waits for a queue"} {
				if h.cancel(h.begin("leave", strconv.Quote(what)), 20*time.Millisecond).Clean {
					t.Errorf("clean in spite of a %s", what)
				}
			}
		})
	}
}
