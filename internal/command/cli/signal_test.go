//go:build unix

package cli

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// kill sends sig to this process.
func kill(t *testing.T, sig syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(syscall.Getpid(), sig); err != nil {
		t.Fatal(err)
	}
}

func TestSignals_askThenAbortThenExit(t *testing.T) {
	exited := make(chan int, 1)
	ctx, stop := withSignals(t.Context(), func(code int) { exited <- code })
	defer stop()
	kill(t, syscall.SIGINT)
	testkit.Receive(t, "cancel", ctx.Done())
	if isClosed(Abort(ctx)) {
		t.Error("the first signal aborts")
	}
	kill(t, syscall.SIGTERM)
	testkit.Receive(t, "abort", Abort(ctx))
	kill(t, syscall.SIGINT)
	if code := testkit.Receive(t, "exit", exited); code != 130 {
		t.Errorf("exits %d, want 130", code)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestSignals_quietExitCode(t *testing.T) {
	heedHangups() // The tests may be running under nohup.
	for sig, want := range map[syscall.Signal]Code{syscall.SIGINT: Interrupted, syscall.SIGTERM: Terminated, syscall.SIGHUP: Hungup} {
		ctx, stop := withSignals(t.Context(), func(int) {})
		root := &cobra.Command{Use: "tool", RunE: func(cmd *cobra.Command, _ []string) error {
			kill(t, sig)
			<-cmd.Context().Done()
			return errors.Join(errors.New("read"), cmd.Context().Err())
		}}
		var stdout, stderr bytes.Buffer
		if code := Run(ctx, root, nil, &stdout, &stderr); code != want || stderr.Len() > 0 {
			t.Errorf("%v: exits %d and prints %q, want %d and nothing", sig, code, stderr.String(), want)
		}
		stop()
		if context.Cause(ctx).Error() != "got signal "+sig.String() {
			t.Errorf("cause is %v", context.Cause(ctx))
		}
	}
}

// heedHangups stops ignoring SIGHUP, which only Notify can do.
func heedHangups() {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	signal.Stop(c)
}

// Under nohup, the command survives the loss of its terminal.
func TestSignals_ignoredHangupStaysIgnored(t *testing.T) {
	signal.Ignore(syscall.SIGHUP)
	defer heedHangups()
	ctx, stop := withSignals(t.Context(), func(int) {})
	defer stop()
	kill(t, syscall.SIGHUP)
	kill(t, syscall.SIGTERM)
	testkit.Receive(t, "cancel", ctx.Done())
	if got := context.Cause(ctx).Error(); got != "got signal terminated" {
		t.Errorf("cause is %s", got)
	}
}
