package output

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/job"
)

// begin returns a job of r, and the text that it gets.
func begin(r *Router, id uint64, owner string) (*Job, *strings.Builder) {
	got := new(strings.Builder)
	j := &Job{ID: id, Owner: owner, To: func(o job.Output) { fmt.Fprintf(got, "%s%s", o.Stdout, o.Stderr) }}
	r.Begin(j)
	return j, got
}

func TestRouter_findsTagsWhereverAReadEnds(t *testing.T) {
	t.Parallel()
	const written = "KEY-a/b\nKEY>1 4\nonéKEY>2 4\ntwo\nK, KEY=x\nKEY>1 1\n\nKEY>9 4\nold\nKE"
	for size := 1; size <= len(written); size++ {
		r := &Router{Secret: "KEY", IsShared: true}
		_, first := begin(r, 1, "ann")
		_, second := begin(r, 2, "ann")
		var log bytes.Buffer
		w := r.Tap(&log, false)
		for rest := written; rest != ""; rest = rest[min(size, len(rest)):] {
			_, _ = w.Write([]byte(rest[:min(size, len(rest))]))
		}
		_, _ = w.Write(nil)
		got := [...]string{first.String(), second.String(), log.String()}
		want := [...]string{
			"oné\n[worker] K, KEY=x\n\n[worker] old\n[worker] KE",
			"two\n[worker] K, KEY=x\n[worker] old\n[worker] KE",
			"KEY-a/b\nonétwo\nK, KEY=x\n\nold\nKE",
		}
		if got != want {
			t.Fatalf("in reads of %d bytes: got %q, want %q", size, got, want)
		}
	}
}

func TestRouter_keepsTheWorkersOutputFromOtherOwners(t *testing.T) {
	t.Parallel()
	r := &Router{Secret: "KEY", IsShared: true}
	ann, _ := begin(r, 1, "ann")
	r.End(ann)
	_, got := begin(r, 2, "bob")
	_, _ = r.Tap(new(bytes.Buffer), false).Write([]byte("ann's pin\nKEY>1 4\npin\nKEY>2 4\nown\n"))
	if want := withheld + "own\n"; got.String() != want {
		t.Errorf("bob gets %q, want %q", got, want)
	}
}

func TestJob_keepsItsLastOutput(t *testing.T) {
	t.Parallel()
	r := &Router{Secret: "KEY"}
	j := &Job{ID: 1}
	r.Begin(j)
	w := r.Tap(new(bytes.Buffer), true)
	for range 10_000 {
		_, _ = w.Write([]byte("€€€€€€€€€€\xff"))
	}
	_, _ = w.Write([]byte("the end"))
	r.End(j)
	if last := j.Last(); len(last) > MaxLast || len(last) < MaxLast-3 || !strings.HasSuffix(last, "the end") || !utf8.ValidString(last) || cap(j.last) > 5*MaxLast {
		t.Errorf("it keeps %d bytes in %d", len(last), cap(j.last))
	}
}

func TestBacklog_waitsForAReaderThatKeepsUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := NewBacklog()
		running, end := context.WithCancel(t.Context())
		go func() {
			defer end()
			for range 3 * maxBacklog / 1024 {
				b.Add(job.Output{Stdout: make([]byte, 1024)})
			}
		}()
		synctest.Wait()
		got := 0
		for o, ok := b.Take(running); ok; o, ok = b.Take(running) {
			got += len(o.Stdout)
		}
		if got != 3*maxBacklog {
			t.Errorf("got %d bytes of %d", got, 3*maxBacklog)
		}
	})
}

func TestBacklog_doesNotWaitForAReaderThatCrawls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := NewBacklog()
		for range 50 {
			b.Add(job.Output{Stdout: []byte("a")})
			b.Add(job.Output{Stderr: []byte("b")})
		}
		b.Add(job.Output{Stdout: make([]byte, maxBacklog)})
		running, end := context.WithCancel(t.Context())
		begun := time.Now()
		go func() {
			defer end()
			b.Add(job.Output{Stdout: []byte("more")})
			if waited := time.Since(begun); waited > maxStall {
				t.Errorf("the worker has waited for %v", waited)
			}
		}()
		for running.Err() == nil {
			b.Take(running)
			time.Sleep(maxStall / 4)
		}
	})
}

func TestBacklog_dropsTheOldestOutputAndSaysSo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := NewBacklog()
		for range 3 * maxBacklog / 1024 {
			b.Add(job.Output{Stdout: make([]byte, 1024)})
		}
		b.Add(job.Output{Stdout: []byte("the end")})
		over, end := context.WithCancel(t.Context())
		end()
		note, _ := b.Take(over)
		var dropped int
		_, _ = fmt.Sscanf(string(note.Stderr), "\n(%d bytes", &dropped)
		var got []byte
		for o, ok := b.Take(over); ok; o, ok = b.Take(over) {
			got = append(got, o.Stdout...)
		}
		if len(got) > maxBacklog || dropped+len(got) != 3*maxBacklog+7 || !bytes.HasSuffix(got, []byte("the end")) {
			t.Errorf("got %d bytes after the note %q", len(got), note.Stderr)
		}
	})
}

func TestRouter_withholdsUntaggedTextFromASecondOwner(t *testing.T) {
	t.Parallel()
	for _, isTrusted := range []bool{true, false} {
		r := &Router{Secret: "KEY"}
		if isTrusted {
			r.TrustTags()
		}
		out := r.Tap(io.Discard, false)
		ann, bob := &Job{ID: 1, Owner: "ann"}, &Job{ID: 2, Owner: "bob"}
		for _, j := range []*Job{ann, bob} {
			r.Begin(j)
			_, _ = out.Write([]byte("text\n"))
			r.End(j)
		}
		if ann.Last() != "text\n" || bob.Last() != withheld {
			t.Errorf("with trusted tags %t, ann gets %q and bob %q", isTrusted, ann.Last(), bob.Last())
		}
	}
}

func TestEcho_logsEachLineInTheTraceOfItsJob(t *testing.T) {
	t.Parallel()
	r := &Router{Secret: "KEY", IsShared: true}
	var log bytes.Buffer
	w := r.Tap(&Echo{Log: func() *slog.Logger { return logging.New(&log, slog.LevelInfo) }, Tail: new(Tail), Router: r}, false)
	begin := func(id byte) {
		span := trace.SpanContext{}.WithTraceID(trace.TraceID{id})
		r.Begin(&Job{ID: uint64(id), Ctx: trace.ContextWithSpanContext(t.Context(), span)})
	}
	check := func(text, want string) {
		t.Helper()
		log.Reset()
		_, _ = io.WriteString(w, text)
		if _, id, _ := strings.Cut(log.String(), `"trace_id":"`); id[:min(len(id), 2)] != want {
			t.Errorf("%q is logged as %s, want the trace %q", text, &log, want)
		}
	}
	begin(1)
	check("alone\n", "01")
	check("KEY>9 5\nlate\n", "")
	begin(2)
	check("KEY>2 4\ntwo\n", "02")
	check("KEY>1 4\none\n", "01")
	check("of either\n", "")
}
