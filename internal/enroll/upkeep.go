package enroll

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	shareInterval = time.Second // How often a server looks for changes of its ledger.
	renewInterval = time.Minute // How often it looks at its certificate.
)

// Share sends l to each of servers, and merges what they have. It returns an error, or nil, for each. If one
// has no name, any server may answer at its address.
func (s *State) Share(ctx context.Context, l *Ledger, servers []Server) []error {
	errs := make([]error, len(servers))
	self, _ := s.Self() // A server that has never been ready has no id.
	var wg sync.WaitGroup
	for i, to := range servers {
		wg.Go(func() {
			var theirs Ledger
			c := Client{Addr: to.At(to.API), Pin: s.Pin()}
			query := url.Values{"to": {to.Name}, "from": {self.ID}}
			if _, errs[i] = c.do(ctx, http.MethodPost, pathLedger+"?"+query.Encode(), passwordsOf(s.registrarKeys)[0], l, &theirs); errs[i] == nil {
				_, errs[i] = s.merge(&theirs)
			}
		})
	}
	wg.Wait()
	return errs
}

// Tell sends the ledger to the other servers now. The error names those that have not got it.
func (s *State) Tell(ctx context.Context) error {
	ledger, err := s.Ledger()
	if err != nil {
		return err
	}
	self, err := s.Self()
	if err != nil {
		return err
	}
	others := ledger.Others(self.Name)
	var failures []string
	for i, err := range s.Share(ctx, &ledger, others) {
		if err != nil {
			failures = append(failures, fmt.Sprintf("%s has not heard of this yet: %v", others[i].Name, err))
		}
	}
	if len(failures) > 0 {
		return errors.New(strings.Join(failures, "; "))
	}
	return nil
}

// KeepCertificate renews the certificate for host until ctx is done. It must run while the server starts: if the clock
// is set meanwhile, the server's own node refuses the certificate.
func (s *Service) KeepCertificate(ctx context.Context, host string) {
	s.repeat(ctx, shareInterval, "renew the certificate", everyByWallClock(renewInterval, func() error { return s.renew(host) }))
}

// Watch calls check every shareInterval, until ctx is done. It logs when that begins to fail, and when it passes again.
// what names the check in the log.
func (s *Service) Watch(ctx context.Context, what string, check func() error) {
	s.repeat(ctx, shareInterval, what, check)
}

// Keep shares the server's ledger until ctx is done. It is called after [Service.Announce].
func (s *Service) Keep(ctx context.Context) {
	shared := make(map[Server][sha256.Size]byte)
	done := "" // The stamp of the files whose content all servers have.
	s.repeat(ctx, shareInterval, "share tokens with other servers", func() (err error) {
		if stamp := s.State.stamp(); stamp != done {
			if err = s.shareChanges(ctx, shared); err == nil {
				done = stamp
			}
		}
		return errors.Join(err, s.ensureID())
	})
}

// ensureID saves the id of a server that had to start without one.
func (s *Service) ensureID() error {
	if self := *s.self.Load(); self.ID == "" {
		return s.register(self)
	}
	return nil
}

// everyByWallClock returns a function that calls chore if the time of day has changed by interval since its last call,
// in either direction. Otherwise it returns the last result. So a clock that is corrected takes effect at once.
func everyByWallClock(interval time.Duration, chore func() error) func() error {
	var last time.Time
	var err error
	return func() error {
		if now := time.Now().Round(0); now.Sub(last).Abs() >= interval {
			last, err = now, chore()
		}
		return err
	}
}

// stamp returns a text that changes with the ledger, the roster and the files of tokens, owners and logins.
func (s *State) stamp() string {
	return stampOf(s.dir, ledgerFile, rosterFile, keys.Tokens, ownersFile, loginsFile)
}

// stampOf returns a text that changes with these files of dir. Files have coarse times, so it keeps changing for a moment.
func stampOf(dir string, names ...string) (text string) {
	for _, name := range names {
		info, err := os.Stat(filepath.Join(dir, name))
		isOptional := name == rosterFile || name == ownersFile || name == loginsFile
		if isOptional && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil || time.Since(info.ModTime()).Abs() < 2*time.Second {
			return time.Now().String()
		}
		text += fmt.Sprintln(info.ModTime(), info.Size())
	}
	return text
}

// repeat calls chore until ctx is done. It logs when chore begins to fail, and when it works again.
func (s *Service) repeat(ctx context.Context, pause time.Duration, what string, chore func() error) {
	for wasFailing := false; ; {
		err := chore()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !wasFailing:
			// Log: The server cannot renew its certificate, that of `--tls-cert` needs renewal, or another server does
			// not answer and misses changes of tokens and machines. It keeps trying.
			s.Log.Warn("server cannot do its upkeep", slog.String("reason", what), slog.String("error", err.Error()))
		case err == nil && wasFailing:
			// Log: The problem of `server cannot do its upkeep` is over.
			s.Log.Info("server can do its upkeep again", slog.String("reason", what))
		}
		wasFailing = err != nil
		if sleep.For(ctx, pause) != nil {
			return
		}
	}
}

func (s *Service) renew(host string) error {
	isRenewed, err := s.State.Renew(host, time.Now())
	if isRenewed && err == nil {
		// Log: New connections get the new certificate.
		s.Log.Info("certificate renewed", slog.String("reason", "it was due, or an address is new"))
	}
	return err
}

// shareChanges sends the ledger to each server that has not got this version of it. shared has the hash of what each
// has got. Every server does so, also after its start, so all changes reach all servers that can talk (E4).
func (s *Service) shareChanges(ctx context.Context, shared map[Server][sha256.Size]byte) error {
	self := *s.self.Load()
	l, err := s.State.update(func(l *Ledger) error {
		l.setServer(self) // Another server may have had an entry from before a change of address.
		return nil
	})
	if err != nil {
		return err
	}
	s.ledger.Store(&l)
	sum := sha256.Sum256(encodeJSON(l))
	var behind []Server
	for _, other := range l.Others(self.Name) {
		if shared[other] != sum && !s.State.IsShared() { // Stateless copies read it from their database.
			behind = append(behind, other)
		}
	}
	failures := s.State.checkOwnersAndLogins(&l)
	for i, err := range s.State.Share(ctx, &l, behind) {
		if err == nil {
			shared[behind[i]] = sum
		} else {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", behind[i].Name, err))
		}
	}
	return failures
}
