// Package testkit holds helpers that the tests of several packages share.
package testkit

import (
	"log/slog"
	"strings"
	"sync"
)

// A Log collects log output in memory. The zero Log is ready to use, and safe for concurrent use.
type Log struct {
	mu   sync.Mutex // Guards what follows.
	text strings.Builder
}

// Write implements [io.Writer].
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// String returns all that was logged so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Logger returns a logger that writes to l, from level Debug on.
func (l *Log) Logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}
