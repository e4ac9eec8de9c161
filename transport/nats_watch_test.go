package transport

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
)

func TestPing_waitsOnlyBehindData(t *testing.T) {
	t.Parallel()
	for perSecond, want := range map[int]time.Duration{0: pongTimeout, 100: pongTimeout, 32_000: 15 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			c, began := &watchedConn{Conn: client}, time.Now()
			go func() {
				defer server.Close()
				for range 15 {
					server.Write(make([]byte, perSecond))
					time.Sleep(time.Second)
				}
			}()
			c.ping(func() error {
				_, err := io.Copy(io.Discard, c)
				if got := time.Since(began); got != want || errors.Is(err, nats.ErrStaleConnection) != (want == pongTimeout) {
					t.Errorf("at %d bytes a second, the ping ends with %v after %v, want %v", perSecond, err, got, want)
				}
				return err
			})
			client.Close()
			time.Sleep(time.Minute)
		})
	}
}

func FuzzJoiner(f *testing.F) {
	f.Add(span{1, 0, 2, 3}.encode([]byte("ab")), span{1, 2, 3, 3}.encode([]byte("c")))
	f.Add(span{1, 0, 1, 3}.encode([]byte("a")), span{1, 2, 3, 3}.encode([]byte("c")))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var j joiner
		now := time.Unix(1e9, 0)
		j.add(now, "s", first, 100)
		whole, _ := j.add(now, "s", second, 100)
		if s, _, _ := parseSpan(second, 100); whole != nil && len(whole) != s.size {
			t.Errorf("joined %d bytes, want %d", len(whole), s.size)
		}
		j.expire(now.Add(2 * keepPieces))
		if j.bytes != 0 || len(j.all) != 0 {
			t.Errorf("%d bytes of %d requests are left, want none", j.bytes, len(j.all))
		}
	})
}
