package output

import (
	"fmt"
	"strings"
	"testing"
)

const (
	segfault  = "Fatal Python error: Segmentation fault\n"
	ownFrame  = "  File \"/app/model.py\", line 7 in predict\n"
	oneStack  = "\nStack (most recent call first):\n"
	ownReport = segfault + oneStack + ownFrame
)

func takeLines(tail *Tail, text string) {
	for line := range strings.Lines(text) {
		tail.take([]byte(line))
	}
}

// framesOf returns n frames that differ in their line.
func framesOf(file string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "  File %q, line %d in f\n", file, i)
	}
	return b.String()
}

func TestTail_summarizesACrashOfPython(t *testing.T) {
	t.Parallel()
	const (
		thread    = "\nThread 0x01 (most recent call first):\n"
		current   = "\nCurrent thread 0x02 [python] (most recent call first):\n"
		traceback = "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\n"
	)
	library := "/site-packages/" + strings.Repeat("x", 300)
	threads := strings.Repeat(thread+framesOf("idle.py", 3), 40)
	details := "\nCurrent thread's C stack trace (most recent call first):\n" + strings.Repeat("  Binary file \"python\", at +0x1\n", 32) +
		"  <truncated rest of calls>\n\nExtension modules: " + strings.Repeat("numpy._core, ", 500) + "\n"
	long := strings.Repeat("x", MaxTail) + "\n"
	for name, test := range map[string]struct{ printed, want string }{
		"details":         {ownReport + details, segfault + ownFrame},
		"unfinished line": {"loading\n50%" + ownReport, segfault + ownFrame + "loading\n50%"},
		"much before":     {long + ownReport, segfault + ownFrame + long[len(segfault+ownFrame)+1:]},
		"recursion":       {ownReport + strings.Repeat(ownFrame, 99) + omitted, segfault + ownFrame + omitted},
		"deep library":    {segfault + oneStack + framesOf(library, 90) + ownFrame, segfault + framesOf(library, 2) + omitted + ownFrame},
		"all threads":     {segfault + threads + current + ownFrame + threads + details, segfault + ownFrame},
		"native thread":   {segfault + threads + thread + ownFrame + details, segfault + ownFrame},
		"traceback":       {ownReport + traceback, segfault + ownFrame + traceback},
		"child process":   {ownReport + long, long[1:]},
	} {
		var tail Tail
		takeLines(&tail, test.printed)
		if got, want := tail.String(), strings.TrimSpace(test.want); got != want {
			t.Errorf("%s: an error would quote %q, want %q", name, got, want)
		}
	}
}

func TestTail_forgetsTheCrashOfAnEarlierJob(t *testing.T) {
	t.Parallel()
	tail := Tail{Secret: "secret"}
	takeLines(&tail, ownReport)
	takeLines(&tail, ownReport+tail.Begin("1")+"\n")
	if got := tail.String(); got != "" {
		t.Errorf("an error would quote %q, want nothing", got)
	}
}

func TestRouter_quotesACrashToOverlappingJobsOfOneOwner(t *testing.T) {
	t.Parallel()
	for second, want := range map[*Job]string{
		{ID: 2, Owner: "alice"}:                  segfault + ownFrame,
		{ID: 2, Owner: "bob"}:                    withheld,
		{ID: 2, Owner: "app:model", IsApp: true}: withheld,
	} {
		var router Router
		tail := Tail{Secret: "secret"}
		tail.Begin("1")
		router.Begin(&Job{ID: 1, Owner: "alice"})
		tail.Share()
		router.Begin(second)
		router.route(untagged, true, []byte(ownReport))
		takeLines(&tail, "private\n"+ownReport)
		if got := router.Quote(&tail); got != strings.TrimSpace(want) {
			t.Errorf("beside a job of %s, an error would quote %q, want %q", second.Owner, got, want)
		}
	}
}
