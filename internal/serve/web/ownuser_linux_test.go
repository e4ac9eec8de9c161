package web

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestOwnUserOnly_tellsOthersWhatToDo(t *testing.T) {
	t.Parallel()
	l, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var served atomic.Int32
	s := NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) }), slog.New(slog.DiscardHandler))
	var wg sync.WaitGroup
	wg.Go(func() { s.Serve(OwnUserOnly(l)) })
	defer wg.Wait()
	defer s.Close(context.WithoutCancel(t.Context()))
	post := func(uid int) (status int, body string) {
		c := testkit.DialAs(t, uid, l.Addr().String())
		fmt.Fprint(c, "POST /v1/exec/sh HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}")
		answer, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		return answer.StatusCode, string(text)
	}
	if status, body := post(os.Geteuid()); status != http.StatusOK {
		t.Errorf("the own user gets %d, %s; want 200", status, body)
	}
	status, body := post(testkit.OtherUser)
	for _, want := range []string{"urn:tandem:other-user", "--allow-other-users", `"begun":false`} {
		if status != http.StatusForbidden || !strings.Contains(body, want) {
			t.Errorf("another user gets %d, %s; want 403 and %s", status, body, want)
		}
	}
	if got := served.Load(); got != 1 {
		t.Errorf("the handler has seen %d requests, want 1", got)
	}
}
