//go:build unix

package server

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
)

func interrupted(t *testing.T) context.Context {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	stop()
	return ctx
}

func TestIdentify_decidesNothingIfItIsInterrupted(t *testing.T) {
	t.Parallel()
	original, err := enroll.Create(t.TempDir(), nil)
	noError(t, err)
	service := enroll.Service{State: original, Log: slog.New(slog.DiscardHandler)}
	noError(t, service.Announce(stoppedServer(t, "old")))
	cfg := localConfig(t)
	state := copyKeys(t, original, cfg.StateDir)
	s, err := Open(cfg)
	noError(t, err)
	defer s.Close()
	if _, err := s.Identify(interrupted(t)); !errors.Is(err, context.Canceled) || !state.IsCopy() {
		t.Errorf("it ends with %v; the keys are still a copy: %t", err, state.IsCopy())
	}
}

func TestRetryWhile_reportsAnInterruptAsSuch(t *testing.T) {
	t.Parallel()
	err := retryWhile(interrupted(t), enroll.ErrUnreachable, time.Hour, func() error { return enroll.ErrUnreachable })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
