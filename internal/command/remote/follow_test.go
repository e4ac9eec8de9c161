package remote

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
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
