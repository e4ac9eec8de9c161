package web

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// logLines receives the lines of a log.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

// rejectCertificate sends an alert, and waits until the server has read it.
func rejectCertificate(c *net.TCPConn) {
	_ = c.SetDeadline(time.Now().Add(testkit.Timeout))
	_ = tls.Client(c, &tls.Config{ServerName: "other"}).Handshake()
	_, _ = io.Copy(io.Discard, c)
}

func TestServer_warnsOfFailedHandshakesButNotOfHangUps(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		client func(*net.TCPConn) // what the client does before it closes the connection
		level  string
	}{
		"a port check":             {func(*net.TCPConn) {}, "DEBUG"},
		"a port check that resets": {func(c *net.TCPConn) { _ = c.SetLinger(0) }, "DEBUG"},
		"half a ClientHello":       {func(c *net.TCPConn) { _, _ = c.Write([]byte{22, 3, 1, 0, 9, 1}) }, "DEBUG"},
		"plain HTTP":               {func(c *net.TCPConn) { _, _ = c.Write([]byte("GET / HTTP/1.0\r\n\r\n")) }, "WARN"},
		"an untrusted certificate": {rejectCertificate, "WARN"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lines, accepted := make(logLines, 1), make(chan struct{})
			s := httptest.NewUnstartedServer(nil)
			s.Config = NewServer(http.NotFoundHandler(), slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelDebug}))).http
			track := s.Config.ConnState
			s.Config.ConnState = func(c net.Conn, state http.ConnState) {
				track(c, state)
				if state == http.StateNew {
					close(accepted)
				}
			}
			s.StartTLS()
			defer s.Close()
			c, err := net.DialTCP("tcp", nil, s.Listener.Addr().(*net.TCPAddr))
			if err != nil {
				t.Fatal(err)
			}
			select {
			case <-accepted: // Some systems drop a connection that is reset before it is accepted.
			case <-time.After(testkit.Timeout):
				t.Fatal("the server accepts no connection")
			}
			tt.client(c)
			_ = c.Close()
			select {
			case line := <-lines:
				if !strings.Contains(line, "level="+tt.level) || !strings.Contains(line, "TLS handshake error") {
					t.Errorf("the server logs %q, want a handshake error at level %s", line, tt.level)
				}
			case <-time.After(testkit.Timeout):
				t.Error("the server logs nothing")
			}
		})
	}
}

func TestErrorLog_hidesOnlyTheHangUpsOfHandshakesByDefault(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := NewServer(http.NotFoundHandler(), slog.New(slog.NewTextHandler(&out, nil))).http.ErrorLog
	log.Print("http: TLS handshake error from 10.0.0.1:5000: write: broken pipe")
	log.Print("http: Accept error: EOF")
	if got := out.String(); strings.Contains(got, "handshake") || !strings.Contains(got, `level=WARN msg="http: Accept error: EOF"`) {
		t.Errorf("the server logs %q, want only the second message, as a warning", got)
	}
}
