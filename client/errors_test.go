//go:build unix

package client_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func wantText(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || strings.Count(err.Error(), text) != 1 {
		t.Errorf("got %v, want %q once", err, text)
	}
	t.Log(err)
}

func TestCall_saysWhatToDoAsQueueDoes(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	closed := w.client(t, "web")
	wantIs(t, closed.Close(), nil)
	for _, c := range []struct {
		*client.Client
		want error
		text string
	}{
		{connect(t, client.Config{URL: w.URL(), Token: "web~wrong"}), cluster.ErrDenied, "check that the token is whole"},
		{connect(t, client.Config{URL: w.URL(), Token: "x" + must(w.LoginToken(ctx, "web"))(t)}), cluster.ErrDenied, "tandem token login"},
		{closed, cluster.ErrClosed, "the client is closed"},
	} {
		for _, err := range []error{
			errOf(double.Queue(ctx, c.Named("jobs"), 1, options{})),
			errOf(double.Call(ctx, c.Named("jobs"), 1)),
			errOf(keyOf.Call(ctx, c.Entity("room", "a"), cluster.None{})),
			errOf(cluster.Program("").Call(ctx, c.Named("sh"), cluster.Command{})),
		} {
			wantIs(t, err, c.want)
			wantText(t, err, c.text)
		}
	}
	jobs := w.client(t, "web").Named("jobs")
	wantText(t, errOf(cluster.Func[string, int](double).Call(ctx, jobs, "x")), "what jobs/double takes")
	wantText(t, errOf(raw.Call(ctx, jobs, make([]byte, 3<<20))), "pass a path")
	short := options{LostAfter: time.Second}
	wantText(t, errOf(double.Queue(ctx, jobs, 1, short)), "LostAfter")
	wantText(t, double.Schedule(ctx, jobs, "x", 1, cluster.Schedule{Cron: "@daily", Options: short}), "LostAfter")
}

func TestCall_isUnreachableWithoutAConnection(t *testing.T) {
	t.Parallel()
	silent := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))(t) // It answers no TLS handshake.
	defer func() { wantIs(t, silent.Close(), nil) }()
	c := connect(t, client.Config{URL: "https://" + silent.Addr().String(), Token: "web~x"})
	ctx, stop := context.WithTimeout(t.Context(), time.Second)
	defer stop()
	_, err := double.Call(ctx, c.Named("jobs"), 1)
	wantIs(t, err, cluster.ErrUnreachable)
	for _, text := range []string{"deadline exceeded", silent.Addr().String(), "the work has not begun", "tandem check"} {
		wantText(t, err, text)
	}
}
