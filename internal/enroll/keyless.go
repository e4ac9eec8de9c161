package enroll

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

// errNotServing is what a server answers until it has started.
func errNotServing() *webcore.Problem {
	return webcore.Problemf(http.StatusServiceUnavailable, "not-ready", "the server is starting").WithRetry(1)
}

// serveKeyless answers at l with a throwaway certificate, until stop is called. That closes l.
//
// It talks only to clients that accept any certificate. To all others the server seems to be down, so they try again.
// If they saw the certificate, they would take it for a server of another cluster, and might give up.
func serveKeyless(l net.Listener, h http.HandlerFunc) (stop func(), err error) {
	cert, key, err := issuer.NewAuthority()
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if !slices.Contains(hello.SupportedProtos, protocolUnverified) {
			return nil, errNotServing()
		}
		return &pair, nil
	}}
	server := &http.Server{
		Handler: h, ReadTimeout: connectTimeout, WriteTimeout: connectTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: maxRequest,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(tls.NewListener(l, config)) }) // If it fails, the peers say that this copy does not answer.
	return func() {
		_ = server.Close() // Those who ask try again.
		wg.Wait()
	}, nil
}
