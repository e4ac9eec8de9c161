package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A rebooting is a cluster that fails after its first answer. An hour later it is back, but denies its run for some
// seconds. The run writes one frame before the outage, and two during it.
type rebooting struct {
	Cluster
	failure error
	back    time.Time
	asked   int
}

func (c *rebooting) Find(_ context.Context, id string) (journal.Run, error) {
	c.asked++
	switch {
	case c.asked == 1:
		c.back = time.Now().Add(time.Hour)
		return journal.Run{State: journal.RunRunning}, nil
	case time.Now().Before(c.back):
		return journal.Run{}, c.failure
	case time.Since(c.back) < 10*time.Second:
		return journal.Run{}, &runs.UnknownError{ID: id}
	}
	return journal.Run{State: journal.RunOK}, nil
}

func (c *rebooting) Attach(_ context.Context, run journal.Run, v runs.View, r runs.Reader) (runs.End, error) {
	last, err := uint64(1), c.failure
	if run.IsOver() {
		last, err = 3, nil
	}
	r.Attached(run)
	if v.Tail != nil {
		v.After = last
		r.Skipped(last)
	}
	for seq := v.After + 1; seq <= last; seq++ {
		r.Frame(runs.Frame{Seq: seq, Kind: runs.Stdout, Data: fmt.Append(nil, seq)})
	}
	return runs.End{Run: run}, err
}

func TestOutage_endsNeitherAWaitNorAReader(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{
		cluster.ErrUnreachable, &cluster.LinkLost{}, explainRead(&client.ConnectionError{Err: io.EOF}),
		explainRead(web.Problemf(429, "any", "refused")), explainRead(web.Problemf(503, "any", "refused")), explainRead(web.Problemf(504, "any", "refused")),
	} {
		synctest.Test(t, func(t *testing.T) {
			for want, view := range map[string]runs.View{"123": {}, "23": {Tail: new(uint64(0))}} {
				var out, notes strings.Builder
				err := Attach(t.Context(), &rebooting{failure: failure}, "abcdef", view, &out, &notes)
				if err != nil || out.String() != want || !strings.HasSuffix(notes.String(), "trying to attach again\nattached again\n") {
					t.Errorf("after %v: got %q, %v, and the notes %q; want %q", failure, &out, err, &notes, want)
				}
			}
			c := &rebooting{failure: failure}
			if _, err := Wait(t.Context(), c, "abcdef", NotesTo(io.Discard)); err != nil || c.asked > 3600 {
				t.Errorf("after %v: Wait returns %v, and has asked %d times in an hour", failure, err, c.asked)
			}
		})
	}
}

func TestOutage_endsByTheCallerOrALastingError(t *testing.T) {
	t.Parallel()
	denied, unknown := explainRead(web.Problemf(401, "any", "refused")), &runs.UnknownError{}
	for failure, want := range map[error]error{cluster.ErrUnreachable: context.DeadlineExceeded, denied: denied, unknown: unknown} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			defer stop()
			if err := Attach(ctx, &rebooting{failure: failure}, "abcdef", runs.View{}, io.Discard, io.Discard); !errors.Is(err, want) {
				t.Errorf("Attach = %v, want %v", err, want)
			}
		})
	}
}

func TestOutage_holdsInputBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := new(follower)
		f.isDisconnected.Store(true)
		begun := time.Now()
		time.AfterFunc(time.Minute, func() { f.attached(journal.Run{}) })
		var sent time.Duration
		from := f.hold(t.Context(), func(send func(job.Input) error) error { return send(job.Input{}) })
		err := from(func(job.Input) error {
			sent = time.Since(begun)
			return nil
		})
		if err != nil || sent < time.Minute {
			t.Errorf("the input was sent after %v, %v; want a minute", sent, err)
		}
	})
}

func TestIsPassing_tellsAnOutageFromAMistake(t *testing.T) {
	t.Parallel()
	check := func(what, url string, isExpected, want bool) {
		gw, _ := client.New(url, "")
		defer gw.Close()
		if isExpected {
			gw.Expect()
		}
		if _, err := Through(gw).Find(t.Context(), identity.New().String()); IsTemporary(err) != want {
			t.Errorf("%s: IsTemporary(%v) = %t", what, err, !want)
		}
	}
	for status, want := range map[int]bool{200: false, 401: false, 404: false, 502: true, 503: true, 504: true} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		check("a proxy", proxy.URL, false, want)
		proxy.Close()
	}
	untrusted := httptest.NewTLSServer(nil)
	defer untrusted.Close()
	check("a wrong certificate", untrusted.URL, true, false)
	check("an address that may be wrong", "127.0.0.1:0", false, false)
	check("a known address", "127.0.0.1:0", true, true)
}
