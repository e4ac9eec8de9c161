package web

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A piped answer has the deadlines of a pipe, and writes to it.
type piped struct {
	http.ResponseWriter
	net.Conn
}

func (p piped) Write(data []byte) (int, error) { return p.Conn.Write(data) }

func TestBody_deadlineMeasuresProgress(t *testing.T) {
	const size = 1000
	pace := Pace{Pause: time.Minute, Step: func(int64) int64 { return 10 }}
	for name, tt := range map[string]struct {
		client, handler time.Duration // their pauses for each byte
		isStalled       bool
	}{
		"a steady client":     {client: 5 * time.Second},
		"a handler that lags": {handler: time.Hour},
		"a trickle":           {client: 7 * time.Second, isStalled: true},
		"a stall":             {client: time.Hour, isStalled: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			server, client := net.Pipe()
			sent := make(chan struct{})
			defer func() { _ = server.Close(); <-sent }()
			go func() {
				defer close(sent)
				defer client.Close()
				for range size {
					time.Sleep(tt.client)
					if _, err := client.Write([]byte{0}); err != nil {
						return
					}
				}
			}()
			b := NewBody(piped{httptest.NewRecorder(), server}, httptest.NewRequest(http.MethodPost, "/", server), pace)
			var err error
			for err == nil {
				time.Sleep(tt.handler)
				_, err = b.Read(make([]byte, 1))
			}
			if isWhole := errors.Is(err, io.EOF) && b.total == size; isWhole == tt.isStalled || (b.Stalled() != nil) != tt.isStalled {
				t.Errorf("%s: %v after %d bytes", name, err, b.total)
			}
		})
	}
}

func TestGuard_lateInformationalStatusHasTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &timed{ResponseRecorder: httptest.NewRecorder()}
		h := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(2 * WriteTimeout)
			w.WriteHeader(http.StatusContinue)
			if time.Until(a.until) != WriteTimeout {
				t.Errorf("it has %v", time.Until(a.until))
			}
		})
		new(Guard).Protect(h, slog.New(slog.DiscardHandler)).ServeHTTP(a, httptest.NewRequest(http.MethodGet, "/", nil))
	})
}

func TestGuard_slowClientReadsALargeAnswer(t *testing.T) {
	for pause, want := range map[time.Duration]bool{WriteTimeout / 2: true, 2 * WriteTimeout: false} {
		synctest.Test(t, func(t *testing.T) {
			server, client := net.Pipe()
			read := make(chan struct{})
			defer func() { _ = server.Close(); <-read }()
			go func() {
				defer close(read)
				for err := error(nil); err == nil; _, err = client.Read(make([]byte, writePart)) {
					time.Sleep(pause)
				}
			}()
			h := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if _, err := w.Write(make([]byte, 100*writePart)); (err == nil) != want {
					t.Errorf("with pauses of %v: %v", pause, err)
				}
			})
			new(Guard).Protect(h, slog.New(slog.DiscardHandler)).ServeHTTP(piped{httptest.NewRecorder(), server}, httptest.NewRequest(http.MethodGet, "/", nil))
		})
	}
}

func TestBody_interruptedReadTellsWhyAndClosesTheConnection(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		limit            time.Duration
		cause            error
		want, connection string
	}{
		"a timeout":       {time.Second, errors.New("too late"), "too late", "close"},
		"a plain cancel":  {time.Second, context.Canceled, "did not arrive", "close"},
		"no interruption": {time.Hour, errors.New("too late"), "did not arrive", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			server, _ := net.Pipe()
			defer server.Close()
			ctx, stop := context.WithTimeoutCause(t.Context(), tt.limit, tt.cause)
			defer stop()
			w := httptest.NewRecorder()
			b := NewBody(piped{w, server}, httptest.NewRequest(http.MethodPost, "/", server), Pace{Pause: time.Minute})
			err := b.Within(ctx, func() error {
				_, err := io.ReadAll(b)
				return err
			})
			if err == nil || !strings.Contains(err.Error(), tt.want) || w.Header().Get("Connection") != tt.connection {
				t.Errorf("%s: %v, with the headers %v", name, err, w.Header())
			}
		})
	}
}

func TestBody_refusalClosesTheConnectionOnlyIfInputIsLeft(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]string{"": "", "unread": "close"} {
		synctest.Test(t, func(t *testing.T) {
			w, rest := httptest.NewRecorder(), strings.NewReader(input)
			NewBody(w, httptest.NewRequest(http.MethodPost, "/", rest), Pace{}).Refuse(Problemf(http.StatusBadRequest, "body", "no"))
			if w.Code != 400 || w.Header().Get("Connection") != want || rest.Len() > 0 {
				t.Errorf("%q: got %d, %v, and %d bytes are unread", input, w.Code, w.Header(), rest.Len())
			}
		})
	}
}
