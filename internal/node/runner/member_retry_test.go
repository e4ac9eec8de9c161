package runner

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/transport"
)

func TestMember_waitsForAServerAndItsClock(t *testing.T) {
	t.Parallel()
	expired := &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}
	foreign := &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}
	for name, c := range map[string]struct {
		urls      string
		lasts     time.Duration
		err, want error
	}{
		"the clock is set":      {"tls://a", time.Minute, expired, nil},
		"the clock stays wrong": {"tls://a", time.Hour, expired, expired},
		"the connection breaks": {"tls://a", time.Minute, transport.ErrDisconnected, nil},
		"another authority":     {"tls://a", time.Minute, foreign, foreign},
		"a plain node":          {"", time.Minute, expired, expired},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
			defer stop()
			m, begun := &Member{serverURLs: c.urls}, time.Now()
			_, err := m.awaitServer(ctx, slog.New(slog.DiscardHandler), func() (*cluster.Node, error) {
				if time.Since(begun) < c.lasts {
					return nil, c.err
				}
				return nil, nil
			})
			if !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
