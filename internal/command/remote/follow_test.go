package remote

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// lateReader is a cluster whose run is at its second attempt when the reader gets the output of the first.
type lateReader struct{ Cluster }

func (lateReader) Attach(_ context.Context, run journal.Run, _ runs.View, r runs.Reader) (runs.End, error) {
	run.Attempts = &[]journal.Attempt{{Number: 1, Node: identity.NodeID{Name: "a"}, State: journal.RunFailed, Reason: "no\x1b\ndisk"}}
	write := func(text string) error { return r.Frame(runs.Frame{Kind: runs.Stdout, Data: []byte(text)}) }
	return runs.End{Run: run}, errors.Join(r.Attached(run), write("first"), r.Retried(run), write("second"), r.Retried(run))
}

func TestFollow_endsAnAttemptOnceAfterItsLastOutput(t *testing.T) {
	t.Parallel()
	var out, errOut bytes.Buffer
	f := follower{cluster: lateReader{}, out: bufio.NewWriter(&out), errOut: &errOut, onRetry: out.Reset}
	_, err := f.follow(t.Context())
	const want = "run 00000000 is retried after attempt 1 on a: error: no\ufffd disk\n"
	if err != nil || out.String() != "second" || errOut.String() != want {
		t.Errorf("got %q, %q, %v; want second and %q", &out, &errOut, err, want)
	}
}

// crashed is a cluster that has only the last output of the first attempt of a run.
type crashed struct{ Cluster }

func (crashed) Attach(_ context.Context, run journal.Run, _ runs.View, r runs.Reader) (runs.End, error) {
	err := errors.Join(r.Attached(run), r.Gap(1, 8), r.Frame(runs.Frame{Seq: 9, Kind: runs.Stdout, Data: []byte("epoch 9")}))
	if run.Attempts != nil {
		err = errors.Join(err, r.Retried(run))
	}
	return runs.End{Run: run}, err
}

func TestFollow_savedOutputChangesNoExitCode(t *testing.T) {
	t.Parallel()
	ctx, view := t.Context(), runs.View{NoFollow: true, Logs: true}
	lost := journal.Run{State: journal.RunLost, Node: identity.NodeID{Name: "a"}, Begun: time.Now()}
	var out, errOut bytes.Buffer
	for name, err := range map[string]error{
		"attach": AttachTo(ctx, crashed{}, lost, runs.View{}, &out, &errOut),
		"logs":   logsOf(ctx, crashed{}, lost, view, &out, &errOut),
	} {
		if cli.CodeOf(err) != cli.NotFound || !strings.Contains(err.Error(), "may be missing") {
			t.Errorf("%s of a lost run: got %v, want code 3 and a warning about the end", name, err)
		}
	}
	retried := journal.Run{State: journal.RunQueued, Attempt: 2, Attempts: &[]journal.Attempt{{Number: 1, State: journal.RunLost}}}
	if err := logsOf(ctx, crashed{}, retried, view, &out, &errOut); err != nil || !strings.Contains(errOut.String(), lineLost) {
		t.Errorf("logs of a run that waits for its retry: got %v, %q", err, &errOut)
	}
	if out.String() != strings.Repeat("epoch 9", 3) {
		t.Errorf("got %q, want the saved output once for each command", &out)
	}
}
