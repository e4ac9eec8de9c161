//go:build unix

package server_test

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
)

func TestStart_keepsItsDirectoryOutOfGit(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is missing")
	}
	repo := t.TempDir()
	noError(t, exec.Command("git", "init", repo).Run())
	noError(t, start(t, server.Config{Dir: filepath.Join(repo, "tandem-data"), Listen: anyPort}).Close())
	if out, err := exec.Command("git", "-C", repo, "status", "--porcelain", "-uall").CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("git sees %s, %v", out, err)
	}
}

// It is not parallel, because it takes the default logger.
func TestStart_logsOnlyWarningsWithoutALogger(t *testing.T) {
	var out testkit.Log
	defer log.SetOutput(log.Writer())
	defer log.SetFlags(log.Flags())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&out, nil)))
	saver := cluster.Kind{Name: "saver", Idle: time.Second, Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		own.Go(func(ctx context.Context) error {
			<-ctx.Done()
			return errors.New("the disk is full")
		})
		return []cluster.Endpoint{Greet.Serve(greet)}, nil
	}}
	s := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Node: cluster.Config{Kinds: []cluster.Kind{saver}}})
	_, err := Greet.Call(testkit.Soon(t), s.Node().Entity("saver", "a"), "Ann")
	noError(t, err)
	testkit.Eventually(t, "the failed save in the log", func() bool { return strings.Contains(out.String(), "the disk is full") })
	if strings.Contains(out.String(), "level=INFO") {
		t.Errorf("the log has routine records:\n%s", out.String())
	}
}
