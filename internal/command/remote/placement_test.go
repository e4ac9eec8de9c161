package remote

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestPlacement_endsAfterEachNodeHadItsChance(t *testing.T) {
	t.Parallel()
	many := make([]string, 100)
	for i := range many {
		many[i] = fmt.Sprint(i)
	}
	for name, c := range map[string]struct {
		nodes, inUse []string
		ignoresAvoid bool
		want         []string // The attempts, and a dash for each pause.
	}{
		"too large":              {nodes: []string{"a", "b"}, want: []string{"a", "b"}},
		"others take room":       {nodes: []string{"a", "b"}, inUse: []string{"a"}, want: strings.Fields("a b - a - a - a")},
		"a proxy drops the list": {nodes: []string{"a", "b"}, ignoresAvoid: true, want: strings.Fields("a a - a - a - a")},
		"a large cluster":        {nodes: many, want: many[:maxFailures]},
	} {
		var p placement
		var got []string
		for again := true; again && len(got) < 200; {
			i := slices.IndexFunc(c.nodes, func(n string) bool { return c.ignoresAvoid || !slices.Contains(p.avoid(), n) })
			step := p.exhausted
			if i >= 0 {
				e := &job.NotStoredError{Source: c.nodes[i], Label: job.TypeNoStorage}
				got = append(got, e.Source)
				if slices.Contains(c.inUse, e.Source) {
					e.Label = job.TypeStorageInUse
				}
				step = func() (time.Duration, bool) { return p.failed(e) }
			}
			var pause time.Duration
			if pause, again = step(); again && pause > 0 {
				got = append(got, "-")
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestStorageError_onlyTheOwnPoolProvesThatNothingHasBegun(t *testing.T) {
	t.Parallel()
	e := &execution{Job: Job{Actor: "sh"}, spec: job.Spec{Program: new(job.ExecArgs)}}
	for source, want := range map[string]bool{"sh@a": true, "other@a": false, "": false} {
		if got := e.storageError(&web.Problem{Code: string(job.CodeNoStorage), Source: source, ErrorType: job.TypeNoStorage}); (got != nil) != want {
			t.Errorf("from %q: got %v, want %t", source, got != nil, want)
		}
	}
}

func TestJobInput_theNextAttemptGetsEveryByte(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stdin, user := io.Pipe()
		var in jobInput
		var wg sync.WaitGroup
		defer wg.Wait()
		first := in.open(stdin)
		wg.Go(func() {
			if got, err := io.ReadAll(first); string(got) != "one " || !errors.Is(err, errStale) {
				t.Errorf("the first attempt got %q, %v", got, err)
			}
		})
		fmt.Fprint(user, "one ")
		synctest.Wait() // The first attempt waits for more.
		if !in.rewind() {
			t.Error("rewind = false")
		}
		second, start := in.open(stdin), make([]byte, 4)
		_, err := io.ReadFull(second, start) // It must not wait for the first attempt.
		fmt.Fprint(user, "two")
		user.Close()
		if rest, failure := io.ReadAll(second); string(start)+string(rest) != "one two" || err != nil || failure != nil {
			t.Errorf("the second attempt got %q and %q, %v, %v", start, rest, err, failure)
		}
		if err := first.alone(func() error { return nil }); !errors.Is(err, errStale) {
			t.Errorf("the first attempt may still send files: %v", err)
		}
	})
}

func TestJobInput_keepsOnlySoMuch(t *testing.T) {
	t.Parallel()
	var in jobInput
	n, err := io.Copy(io.Discard, in.open(strings.NewReader(strings.Repeat("x", maxReplay+100_000))))
	if n != maxReplay+100_000 || err != nil || in.rewind() || in.kept != nil {
		t.Errorf("read %d bytes, %v; kept %d, want none, and no other attempt", n, err, len(in.kept))
	}
}
