package httpapi

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// ExpiryNotice is how long before a certificate expires the registrar starts to warn.
const ExpiryNotice = 14 * 24 * time.Hour

// maxProbes limits concurrent requests to probe ports. Further ones get status 503.
const maxProbes = 16

// Reach says what a registrar cannot reach.
type Reach struct {
	API      string   `json:"api" enum:"v1"`
	Problems []string `json:"problems" doc:"Closed ports of other registrars, dead registrars, and nodes that run without NATS."`

	Findings []finding.Finding `json:"findings,omitempty" doc:"The same problems, for programs."`
}

// getReach probes the ports of the other registrars, and returns the problems found. A probe can take seconds, so at
// most maxProbes run at once.
func (s *Server) getReach(ctx context.Context, _ *struct{}) (*answer[Reach], error) {
	select {
	case s.probes <- struct{}{}:
		defer func() { <-s.probes }()
	default:
		return nil, web.Problemf(http.StatusServiceUnavailable, "busy", "%d checks are running already", maxProbes).WithRetry(4)
	}
	found := s.cfg.Probe(ctx)
	// The append makes an empty list encode as [], not as null.
	return &answer[Reach]{Reach{apiVersion, append([]string{}, finding.Texts(found)...), found}}, nil
}

// IsDue reports whether it is time to renew cert. A short-lived certificate is always within ExpiryNotice, so it is due
// only in the last quarter of its life. Tools renew it when a third is left.
func IsDue(cert *x509.Certificate) bool {
	return time.Until(cert.NotAfter) < min(ExpiryNotice, cert.NotAfter.Sub(cert.NotBefore)/4)
}

// certificate returns the earliest expiry of any certificate in the TLS chain, or zero without TLS. The error is a
// problem with the TLS files, or else says that renewal is due.
func (s *Server) certificate() (expires time.Time, err error) {
	cert, err := s.cfg.Certificate()
	if cert == nil {
		return expires, err
	}
	if err == nil && IsDue(cert) {
		whose := "its certificate"
		if cert.IsCA {
			whose = fmt.Sprintf("the certificate of authority %q", cert.Subject)
		}
		err = fmt.Errorf("%s expires at %s: renew it", whose, cert.NotAfter.Format(time.RFC3339))
	}
	return cert.NotAfter, err
}
