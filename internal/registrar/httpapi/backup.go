package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	backupType    = "application/octet-stream"
	maxBackups    = 2           // At the same time. Further requests get status 503.
	backupTimeout = time.Minute // How long a client may read nothing.
)

// A Backups writes backups of a history.
type Backups interface {
	// CheckComplete returns why a backup may lack what other registrars have, or nil.
	CheckComplete() error
	// Backup writes one, and notes incomplete in it. keyFiles may be nil.
	Backup(ctx context.Context, w io.Writer, incomplete error, keyFiles map[string][]byte) error
}

// backupOperation describes GET /v1/backup for OpenAPI.
func backupOperation() huma.Operation {
	op := readOperation("get-backup", "/v1/backup", "Back up the history",
		http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusServiceUnavailable)
	op.Description = "This needs a token with the scope admin. Without tokens, only processes on the host of the registrar can do it."
	op.Responses = map[string]*huma.Response{"200": {
		Description: "A file for tandem restore. If the backup fails later, the connection breaks.",
		Content:     map[string]*huma.MediaType{backupType: {Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}},
	}}
	return op
}

// BackupOptions say what a backup may lack, and what it has besides the history.
type BackupOptions struct {
	Stale    bool `query:"allow_stale" doc:"Also if the registrar is not ready, or may lack what the others have."`
	WithKeys bool `query:"with_keys" doc:"With the keys, tokens and machines of the cluster. Only a server has them."`
}

// getBackup streams a backup of the history to an admin. If the registrar may lack records, it refuses unless the
// client allows a stale backup, which then notes why it may be incomplete. A refusal for a passing reason advises a
// retry in 4 seconds. A failure during the transfer aborts the connection, so that the client cannot mistake a part for
// the whole.
func (s *Server) getBackup(ctx context.Context, in *BackupOptions) (*huma.StreamResponse, error) {
	if refusal := web.Require(ctx, keys.Admin); refusal != nil {
		return nil, refusal
	}
	if s.cfg.Backups == nil {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "this registrar has no history")
	}
	// CheckComplete finds losses in the store. Even an intact store may be out of date if the registrar is stopping or
	// not ready.
	incomplete := s.cfg.Backups.CheckComplete()
	if err := s.notReady(); err != nil {
		incomplete = err
	}
	if incomplete != nil && !in.Stale {
		return nil, web.Problemf(http.StatusServiceUnavailable, "stale", "a backup might lack records: %v", incomplete).WithRetry(4)
	}
	files, err := s.keysFor(in)
	if err != nil {
		return nil, err
	}
	// Take one of the maxBackups slots until the body is sent.
	select {
	case s.backups <- struct{}{}:
	default:
		return nil, web.Problemf(http.StatusServiceUnavailable, "busy", "%d backups are running already", maxBackups).WithRetry(4)
	}
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		defer func() { <-s.backups }()
		r, w := humago.Unwrap(hctx)
		w.Header().Set("Content-Type", backupType)
		if r.Method == http.MethodHead {
			return
		}
		web.SetWriteTimeout(r, backupTimeout)
		if err := s.sendBackup(ctx, w, incomplete, files); err != nil {
			// Log: The client has left or stalled, the registrar is stopping, or the history cannot be read. The client
			// knows it.
			s.cfg.Logger.Warn("backup is not complete", slog.String("by", web.Caller(ctx)), slog.Any("error", err))
			panic(http.ErrAbortHandler) // Without a flush, which would wait for a slow client.
		}
		// Log: The user in `by` has received a [backup](history.md), with the arguments and results of all owners.
		// `keys` says whether it has all keys of the cluster.
		s.cfg.Logger.Info("backup is sent", slog.String("by", web.Caller(ctx)), slog.Bool("keys", in.WithKeys))
	}}, nil
}

// keysFor returns the files of the keys if a backup shall have them. An admin can get them by a server token, too.
func (s *Server) keysFor(in *BackupOptions) (map[string][]byte, error) {
	if !in.WithKeys {
		return nil, nil
	}
	if s.cfg.Server == nil {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "this registrar is no server, so it backs up no keys; leave out --with-keys, and copy the directory of its --keys")
	}
	files, err := s.cfg.Server.State.Export()
	if err != nil {
		return nil, ledgerProblem(err)
	}
	return files, nil
}

// sendBackup writes a backup of the history to w. If incomplete is not nil, the backup notes it as the reason why
// records may be missing. When the server stops, it cancels the backup and interrupts a blocked write, so that a slow
// client cannot delay the shutdown.
func (s *Server) sendBackup(ctx context.Context, w http.ResponseWriter, incomplete error, files map[string][]byte) error {
	ctx, stop := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	sent := make(chan struct{})
	defer close(sent)
	defer stop(nil)
	watching.Go(func() {
		for {
			select {
			case <-sent:
				return
			case <-s.stopping:
			}
			stop(errors.New("the registrar is stopping"))
			// Each part of a write sets a new deadline, so this one must be repeated.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now())
			time.Sleep(10 * time.Millisecond)
		}
	})
	return s.cfg.Backups.Backup(ctx, w, incomplete, files)
}

// Backup returns a backup of the history. The caller must verify that the backup is intact, and close it. The transfer
// fails if the registrar sends nothing for timeout. A registrar that may lack records refuses, unless o.Stale is
// set.
func (c *Client) Backup(ctx context.Context, o BackupOptions, timeout time.Duration) (io.ReadCloser, error) {
	r := request{method: http.MethodGet, path: "v1/backup", accept: backupType, timeout: timeout}
	r.query = values("allow_stale", strconv.FormatBool(o.Stale))
	if o.WithKeys {
		r.query.Set("with_keys", "true")
	}
	ctx, stop := context.WithCancelCause(ctx)
	body, base, err := c.open(ctx, r)
	if err != nil {
		stop(nil)
		return nil, err
	}
	return &backupBody{answerBody{body, stop}, ctx, base, timeout}, nil
}

// A backupBody gives each read a deadline, and names the registrar in its errors.
type backupBody struct {
	answerBody
	ctx     context.Context // Of the request. Read cannot take one.
	from    string
	timeout time.Duration
}

// Read reads the next part of the backup. It aborts the request if the registrar sends nothing for b.timeout.
func (b *backupBody) Read(p []byte) (int, error) {
	timer := time.AfterFunc(b.timeout, func() { b.stop(context.DeadlineExceeded) })
	defer timer.Stop()
	n, err := b.answerBody.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("the registrar at %s has not sent all of it: %w", b.from, cmp.Or(context.Cause(b.ctx), err))
	}
	return n, err
}
