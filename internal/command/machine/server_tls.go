package machine

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// certificateFlags name the files of a certificate that the operator brings.
type certificateFlags struct{ cert, key string }

func (f *certificateFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.cert, "tls-cert", "", "`file` with your own certificate and its intermediates, for browsers and curl; it is read again when it changes")
	cmd.Flags().StringVar(&f.key, "tls-key", "", "`file` with the key of --tls-cert")
}

// open returns the certificate, or nil without the flags.
func (f *certificateFlags) open() (*keys.Brought, error) {
	switch {
	case f.cert == "" && f.key == "":
		return nil, nil
	case f.cert == "" || f.key == "":
		return nil, cli.Errorf(cli.Usage, "give both, even if they name the same file", "only one of --tls-cert and --tls-key")
	}
	brought, err := keys.OpenBrought(f.cert, f.key)
	return brought, usererr.ExplainKeys(err)
}

// watchBrought logs what is wrong with the operator's certificate, until ctx is done. That never stops the server,
// because machines and logins do not need it.
func (s *server) watchBrought(ctx context.Context) {
	if s.Brought == nil {
		return
	}
	s.service.Watch(ctx, "use the certificate of --tls-cert", func() error {
		cert, err := s.Brought.Check()
		if err == nil {
			err = s.certificate.checkExpiry(cert)
		}
		return err
	})
}

// checkExpiry returns an error if it is time to renew cert.
func (f *certificateFlags) checkExpiry(cert *x509.Certificate) error {
	if httpapi.IsDue(cert) {
		return fmt.Errorf("%s expires at %s: renew it", f.cert, cert.NotAfter.Format(time.RFC3339))
	}
	return nil
}
