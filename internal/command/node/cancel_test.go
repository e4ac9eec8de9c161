package node

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// What node top shows can be stopped, from elsewhere, without its actor.
func TestCancel_endsOneJobByItsID(t *testing.T) {
	slow(t)
	url := startRegistry(t)
	ctx := testkit.Soon(t)
	n, err := cluster.Start(ctx, cluster.Config{Name: "far", Join: url})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	const hang = cluster.Func[int, int]("hang")
	running := make(chan string, 1)
	p, err := n.Spawn(ctx, "worker", hang.Serve(func(ctx context.Context, _ int) (int, error) {
		state, _ := cluster.Current(ctx)
		running <- journal.Short(state.Context)
		<-ctx.Done()
		return 0, ctx.Err()
	}))
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := hang.Call(ctx, p, 0)
		ended <- err
	}()
	id := <-running
	args := []string{"cancel", id, "--join", url, "--as", "ann", "--reason", "too expensive", "--all"}
	var out, errOut bytes.Buffer
	if code := cli.Run(ctx, root(), args, &out, &errOut); code != cli.OK || out.String() != "canceled job "+id+", hang of worker@far for far\n" {
		t.Errorf("exits %d, prints %s%s", code, &out, &errOut)
	}
	if err := <-ended; err == nil || err.Error() != "canceled by ann: too expensive" {
		t.Errorf("the caller got %v", err)
	}
	if code, stderr := node(t, args...); code != cli.NotFound || !strings.Contains(stderr, "node explain "+id) {
		t.Errorf("the second time: %d, %s", code, stderr)
	}
	if _, err := n.Find(ctx, "worker"); err != nil {
		t.Error(err)
	}
}

func TestCancel_readsTheAnswerOfTheRouteForRuns(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		status     int
		code, more string
		exit       cli.Code
		isEnding   bool
	}{
		{404, "run-not-found", "", cli.NotFound, false},
		{503, "in-doubt", "", cli.Unreachable, false},
		{504, "deadline", `,"canceller":"bob"`, cli.Timeout, true},
		{504, "deadline", "", cli.Timeout, false},
	} {
		gw := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			status := http.StatusNotFound
			code := "not-found"
			more := ""
			if strings.HasPrefix(r.URL.Path, "/v1/runs/") {
				status = tt.status
				code = tt.code
				more = tt.more
			}
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"status":%d,"code":%q%s}`, status, code, more)
		}))
		exit, stderr := node(t, "cancel", "abcdef12", "--gateway", gw.URL)
		gw.Close()
		if exit != tt.exit || strings.Contains(stderr, "is canceled") != tt.isEnding || exit == cli.NotFound && !strings.Contains(stderr, "node ps") {
			t.Errorf("%+v: exits %d, prints %s", tt, exit, stderr)
		}
	}
}

func TestCommands_suggestTheNameThatWasMeant(t *testing.T) {
	slow(t)
	url := startMath(t)
	for _, command := range []string{"exec", "cancel"} {
		code, stderr := node(t, command, "--join", url, "mth")
		if code != cli.NotFound || !strings.Contains(stderr, "\n  hint: did you mean node "+command+" math? or list") {
			t.Errorf("node %s exits %d, prints %q", command, code, stderr)
		}
	}
}

// An actor may have a name that looks like a flag.
func TestExec_takesNamesLikeFlags(t *testing.T) {
	for _, tt := range []struct {
		args, actor, rest string
	}{
		{"-- -x", "-x", ""},
		{"-- -x -- -a b", "-x", "-a b"},
		{"x -- -a -- b", "x", "-a -- b"},
	} {
		var e execution
		cmd := execCommand()
		e.connection = addConnection(new(cobra.Command))
		if err := cmd.ParseFlags(strings.Fields(tt.args)); err != nil {
			t.Fatal(err)
		}
		e.Name = "ann"
		if err := e.parse(cmd, cmd.Flags().Args()); err != nil || e.job.Actor != tt.actor || strings.Join(e.job.Args, " ") != tt.rest || e.job.Program != (tt.rest != "") {
			t.Errorf("%s: actor %q, program %v with %q, %v", tt.args, e.job.Actor, e.job.Program, e.job.Args, err)
		}
	}
}

func TestCancelEach_goesOnAfterAFailure(t *testing.T) {
	var out bytes.Buffer
	cmd := new(cobra.Command)
	cmd.SetOut(&out)
	err := cancelEach(cmd, []string{"a", "gone", "b"}, func(to console, target string) error {
		if target == "gone" {
			return cli.Errorf(cli.NotFound, "", "no such run")
		}
		_, err := to.OutOrStdout().Write([]byte(target))
		return err
	})
	if out.String() != "ab" || cli.CodeOf(err) != cli.NotFound || err.Error() != "[gone] no such run" {
		t.Errorf("printed %q, %v", &out, err)
	}
}
