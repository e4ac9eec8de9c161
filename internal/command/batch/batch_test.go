package batch

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestHalt_stopsAsGNUParallelDoes(t *testing.T) {
	const goesOn = -1
	for _, tt := range []struct {
		rule              string
		succeeded, failed int
		want              cli.Code
	}{
		{"never", 0, 200, goesOn},
		{"now,fail=1", 5, 0, goesOn},
		{"now,fail=1", 5, 1, 42},
		{"2", 5, 1, 42},
		{"soon,fail=3", 5, 2, goesOn},
		{"soon,fail=3", 5, 3, 3},
		{"soon,fail=150", 0, 150, 101},
		{"soon,fail=10%", 5, 19, goesOn},
		{"soon,fail=10%", 5, 20, 10},
		{"now,success=2", 1, 9, goesOn},
		{"now,success=2", 2, 9, 0},
		{"now,done=1", 0, 1, 42},
		{"now,done=50%", 98, 2, 2},
	} {
		h, err := ParseHalt(tt.rule)
		code, stops := h.check(tally{total: 200, succeeded: tt.succeeded, failed: tt.failed}, 42)
		if err != nil || stops != (tt.want != goesOn) || stops && code != tt.want {
			t.Errorf("%+v: %d, %v, %v", tt, code, stops, err)
		}
	}
	for _, rule := range []string{"", "now", "fail=1", "now,fail=0", "now,fail=1.5", "now,fail=101%", "later,fail=1"} {
		if _, err := ParseHalt(rule); err == nil {
			t.Errorf("%q is accepted", rule)
		}
	}
}

// settle runs w against a cluster whose jobs never end, and returns how many are under way in the end.
func settle(w window, workers, queue int) int {
	for range 1000 {
		for w.hasRoom() {
			switch ahead := w.active - workers; {
			case ahead >= queue:
				w.refused()
			case ahead >= 0:
				w.active++
				w.waits(workers, ahead)
			default:
				w.active++
			}
		}
		w.tick()
	}
	return w.active
}

func TestWindow_fillsTheWorkersAndLittleMore(t *testing.T) {
	for _, tt := range []struct {
		name                        string
		w                           window
		workers, queue, least, most int
	}{
		{"one worker", newWindow(0), 1, 64, 2, 4},
		{"a few", newWindow(0), 6, 64, 7, 8},
		{"many", newWindow(0), 200, 64, 201, 256},
		{"no pool", newWindow(0), 1 << 20, 0, blindJobs, blindJobs},
		{"no queue", newWindow(0), 20, 0, 20, 20},
		{"-j", newWindow(3), 6, 64, 3, 3},
		{"-j beyond the queue", newWindow(500), 6, 4, 10, 10},
	} {
		if got := settle(tt.w, tt.workers, tt.queue); got < tt.least || got > tt.most {
			t.Errorf("%s: %d jobs, want %d to %d", tt.name, got, tt.least, tt.most)
		}
	}
}

// A listing is a cluster that can only list its runs.
type listing struct {
	remote.Cluster
	runs []journal.Run
}

func (l listing) List(context.Context, journal.RunQuery) (journal.RunList, error) {
	return journal.RunList{Runs: l.runs}, nil
}

// The file is as the first release with batches writes it. A crash has cut off its last line.
func TestProgress_ofVersion1SkipsWhatHasSucceeded(t *testing.T) {
	dir := t.TempDir()
	stored := "68021401cd50ac41297c6f2a0b44b25f ok\nnot a line\n97a9a320455007535f6dc7d586b41c67 run 01a2b15d-47ca-7c07-b1b0-1c829e939003 01a2b15d-47c7-70b5-b51d-92b7813e7492\n78bcbb481ef88c11c0f4d04fd625d6a5 o"
	if err := os.WriteFile(filepath.Join(dir, "progress-v1"), []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	items, _ := parseLines("d\nc\na\nb\na", false)
	b, err := New(Config{Template: Template{Job: remote.Job{Actor: "gzip"}}, Items: items, Dir: dir, Stdout: &out, Stderr: &out})
	if err != nil {
		t.Fatal(err)
	}
	r, err := openResults(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	if _, err := openResults(dir, ""); err == nil && os.PathSeparator == '/' {
		t.Error("two commands use the directory at once")
	}
	if err := r.recordSuccess(b.tasks[0].key, success{}); err != nil {
		t.Fatal(err)
	}
	want := "node exec gzip -- c\nnode exec gzip -- b\nnode exec gzip -- a\n2 jobs would be skipped; --again runs all\n"
	if err := b.DryRun(t.Context(), nil); !errors.Is(err, ErrNeedsCluster) {
		t.Errorf("with a queued run, and without the cluster: %v", err)
	}
	failed := listing{runs: []journal.Run{{State: journal.RunFailed}}}
	if err := failed.runs[0].ID.UnmarshalText([]byte("01a2b15d-47ca-7c07-b1b0-1c829e939003")); err != nil {
		t.Fatal(err)
	}
	if err := b.DryRun(t.Context(), failed); err != nil || out.String() != want {
		t.Errorf("%v, printed:\n%s", err, &out)
	}
	if p, _ := loadProgress(dir); !strings.HasSuffix(p.submitted[b.tasks[3].key].run.String(), "9e939003") {
		t.Errorf("submitted: %v", p.submitted)
	}
}

func TestDisplay_keepsTheBarApartFromOutput(t *testing.T) {
	var screen bytes.Buffer
	d := newDisplay(&screen, &screen)
	d.stdout, d.width = d.stderr, func() int { return 53 }
	d.showBar(tally{total: 4}, 2, 0)
	d.stdout.Write([]byte("no newline"))
	d.showBar(tally{total: 4, succeeded: 1, failed: 1}, 2, 3*time.Second)
	d.say("done\n")
	want := "^[----------------------------] 0/4 done, 2 under way^no newline\n[####-----] 2/4 done, 2 under way, 1 failed, 3s left^done\n"
	if got := strings.ReplaceAll(screen.String(), clearLine, "^"); got != want {
		t.Errorf("%q\nwant %q", got, want)
	}
}
