package discovery

import (
	"bytes"
	"log"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// syncKeys makes keyring hold exactly keys, the first of which encrypts. It may run while the keyring is in use,
// but not concurrently with itself.
//
// When memberlist removes a key, it shifts the later ones while other goroutines may be decrypting with them. So
// syncKeys only ever removes the last key.
func syncKeys(keyring *memberlist.Keyring, keys [][]byte) error {
	// An empty list leaves the keyring as it is, because encryption cannot be turned off while the group runs.
	if len(keys) == 0 || slices.EqualFunc(keys, keyring.GetKeys(), bytes.Equal) {
		return nil
	}
	// Switch to the new first key before removing any, because memberlist cannot remove the key in use.
	if err := keyring.AddKey(keys[0]); err != nil {
		return err
	}
	if err := keyring.UseKey(keys[0]); err != nil {
		return err
	}
	// Remove keys from the end until the rest matches the start of keys. Then append the missing ones; AddKey skips
	// those that are present.
	isPrefix := func(all [][]byte) bool {
		return len(all) <= len(keys) && slices.EqualFunc(all, keys[:len(all)], bytes.Equal)
	}
	for all := keyring.GetKeys(); !isPrefix(all); all = keyring.GetKeys() {
		if err := keyring.RemoveKey(all[len(all)-1]); err != nil {
			return err
		}
	}
	for _, key := range keys {
		if err := keyring.AddKey(key); err != nil {
			return err
		}
	}
	return nil
}

// keyWarnInterval is the shortest time between two warnings about different keys.
const keyWarnInterval = 30 * time.Second

// isKeyMismatch reports whether an error or log text of memberlist means that another process has different keys, or
// none. Memberlist has no error values for that. "remote state is" occurs in its errors for the case that only one
// side encrypts.
func isKeyMismatch(text string) bool {
	return strings.Contains(text, "decrypt") || strings.Contains(text, "remote state is")
}

// hasKeyMismatch reports whether a recent attempt of this member to join another failed because of different keys.
// Attempts of other processes to join this one do not count. Each search renews the mark, so it expires a few
// searches after the keys are corrected.
func (r *group) hasKeyMismatch() bool {
	at := r.keyMismatchAt.Load()
	return at != nil && time.Since(*at) < 3*rejoinEvery
}

// A logWriter passes memberlist's log to a slog.Logger at level debug. It raises messages about different keys to
// warnings, because such processes would otherwise fail to find each other without any sign.
type logWriter struct {
	log *slog.Logger

	mu       sync.Mutex // guards warnedAt
	warnedAt time.Time
}

// newMemberlistLogger adapts l to the logger type that memberlist takes. It adds no time stamp, because slog does.
func newMemberlistLogger(l *slog.Logger) *log.Logger { return log.New(&logWriter{log: l}, "", 0) }

// Write implements [io.Writer] for one line of memberlist's log. Of the lines about different keys, it logs one per
// keyWarnInterval and drops the rest, because every packet of such a process causes one.
func (l *logWriter) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if isKeyMismatch(text) {
		l.mu.Lock()
		isNew := time.Since(l.warnedAt) >= keyWarnInterval
		if isNew {
			l.warnedAt = time.Now()
		}
		l.mu.Unlock()
		if isNew {
			// Log: The registrar ignores that process. Compare the keys with `tandem keys show`.
			l.log.Warn("gossip from a process with other keys, or none", slog.String("text", text))
		}
		return len(line), nil
	}
	l.log.Debug("gossip says", slog.String("text", text))
	return len(line), nil
}
