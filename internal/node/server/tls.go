package server

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// openCertificate returns the operator's certificate, or nil if there is none.
func (c *Config) openCertificate() (*keys.Brought, error) {
	switch {
	case c.TLSCert == "" && c.TLSKey == "":
		return nil, nil
	case c.TLSCert == "" || c.TLSKey == "":
		return nil, usererr.Errorf(usererr.Usage, "give both, even if they name the same file", "only one of --tls-cert and --tls-key")
	}
	brought, err := keys.OpenBrought(c.TLSCert, c.TLSKey)
	return brought, usererr.ExplainKeys(err)
}

// watchCertificate logs what is wrong with the operator's certificate, until ctx is done. That never stops the server,
// because machines and logins do not need it.
func (s *Server) watchCertificate(ctx context.Context) {
	if s.cfg.Registrar.Brought == nil {
		return
	}
	s.service.Watch(ctx, "use the certificate of --tls-cert", func() error {
		cert, err := s.cfg.Registrar.Brought.Check()
		if err == nil {
			err = s.cfg.checkExpiry(cert)
		}
		return err
	})
}

// checkExpiry returns an error if it is time to renew cert.
func (c *Config) checkExpiry(cert *x509.Certificate) error {
	if httpapi.IsDue(cert) {
		return fmt.Errorf("%s expires at %s: renew it", c.TLSCert, cert.NotAfter.Format(time.RFC3339))
	}
	return nil
}
