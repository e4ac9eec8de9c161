package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A backups is a history whose backup is its doubt, and then what more does.
type backups struct {
	doubt string
	more  func(io.Writer) error
}

func (b *backups) CheckComplete() error { return uncertain.Because(b.doubt) }

func (b *backups) Backup(_ context.Context, w io.Writer, incomplete error, _ map[string][]byte) error {
	if _, err := io.WriteString(w, "backup "+uncertain.Reason(incomplete)); err != nil || b.more == nil {
		return err
	}
	return b.more(w)
}

func (w *world) backup(t *testing.T, allowStale bool) (string, error) {
	body, err := w.client.Backup(t.Context(), BackupOptions{Stale: allowStale}, testkit.Timeout)
	if err != nil {
		return "", err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	return string(text), err
}

func TestBackup_withoutTokensIsOnlyForThisHost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Backups: new(backups), Public: true})
	for from, want := range map[string]int{"127.0.0.1:1": http.StatusOK, "192.0.2.1:1": http.StatusForbidden} {
		r := httptest.NewRequest(http.MethodGet, "http://localhost/v1/backup", http.NoBody)
		r.RemoteAddr = from
		if got := answerTo(w.server, r); got.Code != want {
			t.Errorf("from %s: %d, %s; want %d", from, got.Code, got.Body, want)
		}
	}
}

func TestBackup_ofAStaleRegistrarMustBeAskedFor(t *testing.T) {
	t.Parallel()
	for _, cfg := range []Config{
		{Backups: &backups{doubt: "behind"}},
		{Backups: new(backups), Ready: func() error { return errors.New("behind") }},
	} {
		w := newWorld(t, cfg)
		if _, err := w.backup(t, false); err == nil || !strings.Contains(err.Error(), "503: a backup might lack records: behind") {
			t.Errorf("by default: %v", err)
		}
		if got, err := w.backup(t, true); got != "backup behind" || err != nil {
			t.Errorf("if allowed: %q, %v", got, err)
		}
	}
}

func TestBackup_thatFailsBreaksItsConnection(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Backups: &backups{more: func(w io.Writer) error {
		_, _ = w.Write(make([]byte, 1<<20))
		return errors.New("the disk is gone")
	}}})
	for range maxBackups + 1 { // None counts after its end.
		if _, err := w.backup(t, false); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("got %v, want %v", err, io.ErrUnexpectedEOF)
		}
	}
}

func TestBackup_stalledClientsAreFewAndDoNotDelayTheStop(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Backups: &backups{more: func(w io.Writer) (err error) {
		for part := make([]byte, 1<<20); err == nil; {
			_, err = w.Write(part)
		}
		return err
	}}})
	for range maxBackups {
		body, err := w.client.Backup(t.Context(), BackupOptions{}, testkit.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
	}
	if _, err := w.client.Backup(t.Context(), BackupOptions{}, testkit.Timeout); err == nil || !strings.Contains(err.Error(), "running already") {
		t.Errorf("one more: %v", err)
	}
	ctx, stop := context.WithTimeout(t.Context(), backupTimeout/2)
	defer stop()
	if err := w.server.Close(ctx); err != nil || ctx.Err() != nil {
		t.Errorf("Close() = %v, and its grace: %v", err, ctx.Err())
	}
}
