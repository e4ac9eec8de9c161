package enroll

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// This file tells whoever has the port of a listed server that a cluster expects its member there (E23). That may be the
// same server without its directory. It then shares no key with the others, so a knock proves nothing, and says only
// what [Path] tells anyone.

const (
	pathKnock = Path + "/knock" // POST has a Knock in headerKnock, and no body.
	// headerKnock is one that no web page can make a browser send.
	headerKnock = "Tandem-Knock"
)

const (
	// KnockPause is the time between two tries at a closed port.
	KnockPause = 100 * time.Millisecond
	// slowKnockPause follows any other failure. So a port that hangs up, or a name that does not resolve, costs little.
	slowKnockPause = time.Second
)

// A Knock says which member a cluster expects at a port.
type Knock struct {
	Pin  Pin    `json:"pin"`
	From string `json:"from"` // The host:port of the API of the server that knocks.
	Name string `json:"name"` // That of the member.
	Port int    `json:"port"` // That of its API.
}

var plainPin = lazy.Regexp(`^[A-Z2-7]{26}$`)

// knockIn returns the knock in r if that is from another cluster than the one with own. Its texts are safe to print.
func knockIn(r *http.Request, own Pin) (k Knock, ok bool) {
	isKnock := r.Method == http.MethodPost && r.URL.Path == pathKnock
	if !isKnock || json.Unmarshal([]byte(r.Header.Get(headerKnock)), &k) != nil {
		return k, false
	}
	from, err := ParseAddress(k.From)
	k.From = from
	isPlain := err == nil && identity.CheckName(k.Name) == nil && plainPin().MatchString(string(k.Pin))
	return k, isPlain && k.Pin != own
}

// hear passes on the knock in r. One that nobody takes is dropped, so that knocks hold nothing up.
func hear(r *http.Request, own Pin, knocks chan<- Knock) {
	if k, ok := knockIn(r, own); ok {
		chans.TrySend(knocks, k)
	}
}

// HearKnocks serves nothing at l, and passes on the knocks of other clusters than the one with own, until stop is called.
func HearKnocks(l net.Listener, own Pin, knocks chan<- Knock) (stop func(), err error) {
	return serveKeyless(l, func(w http.ResponseWriter, r *http.Request) {
		hear(r, own, knocks)
		errNotServing().Write(w)
	})
}

// KeepKnocking knocks at each other server, and again whenever that may have restarted, until ctx is done. It is called
// after [Service.Announce].
func (s *Service) KeepKnocking(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	stops := make(map[Server]context.CancelFunc)
	for self := s.self.Load(); ctx.Err() == nil; _ = sleep.For(ctx, shareInterval/4) {
		others := s.Recent().Others(s.Name)
		maps.DeleteFunc(stops, func(known Server, stop context.CancelFunc) bool {
			isListed := slices.Contains(others, known)
			if !isListed {
				stop()
			}
			return !isListed
		})
		for _, other := range others {
			if stops[other] != nil {
				continue
			}
			listed, stop := context.WithCancel(ctx)
			stops[other] = stop
			k := Knock{Pin: s.State.Pin(), From: self.At(self.API), Name: other.Name, Port: other.API}
			wg.Go(func() {
				for listed.Err() == nil {
					_ = sleep.For(listed, k.send(listed, other.At(other.API))) // The loop looks at listed.
				}
			})
		}
	}
}

// send knocks at addr, and returns the pause before the next knock. It keeps the idle connection until that ends, which
// shows at once, and at no cost, that the process is gone.
func (k Knock) send(ctx context.Context, addr string) (pause time.Duration) {
	dialer := net.Dialer{
		Timeout: connectTimeout / 2, KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: time.Second, Count: 3},
	}
	plain, err := dialer.DialContext(ctx, "tcp", addr)
	if errors.As(err, new(*net.DNSError)) {
		return slowKnockPause
	}
	if err != nil {
		return KnockPause
	}
	defer plain.Close() //nolint:errcheck // The next knock repeats this one.
	defer context.AfterFunc(ctx, func() { _ = plain.Close() })()
	opened := time.Now()
	conn := tls.Client(plain, Client{isUnverified: true}.tlsConfig())
	handshaking, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+addr+pathKnock, nil)
	if err != nil || conn.HandshakeContext(handshaking) != nil {
		return slowKnockPause
	}
	text, _ := json.Marshal(k) // It has only texts and a number.
	r.Header.Set(headerKnock, string(text))
	if r.Write(conn) == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, maxRequest)) // Neither the answer nor the reason for the end matters.
	}
	return max(KnockPause, slowKnockPause-time.Since(opened))
}
