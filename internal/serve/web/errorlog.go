package web

import (
	"context"
	"log/slog"
	"strings"
)

// An errorLog handles the messages of an [http.Server]. A client that hangs up during the TLS handshake gets level
// debug, because load balancers check ports in that way, and a client may cancel a request while it connects.
type errorLog struct{ slog.Handler }

// Handle lowers a hang-up to level debug, and passes r on if its level is enabled.
func (l errorLog) Handle(ctx context.Context, r slog.Record) error {
	if isHandshakeHangUp(r.Message) {
		r.Level = slog.LevelDebug
	}
	if !l.Enabled(ctx, r.Level) {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

// isHandshakeHangUp reports whether message says that a client has disconnected during the TLS handshake. The server
// passes on only the text of that error.
func isHandshakeHangUp(message string) bool {
	if !strings.HasPrefix(message, "http: TLS handshake error") {
		return false
	}
	for _, cause := range []string{
		"EOF", "connection reset by peer", "broken pipe",
		"forcibly closed by the remote host.", "aborted by the software in your host machine.", // on Windows
	} {
		if strings.HasSuffix(message, cause) {
			return true
		}
	}
	return false
}
