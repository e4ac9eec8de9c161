package transport

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
)

func TestDialConfig_namesMissingKeysForAnUnknownAuthority(t *testing.T) {
	t.Parallel()
	err := DialConfig{}.explainRefusal(&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}})
	if !strings.Contains(err.Error(), "given no keys") {
		t.Errorf("the error is %q", err)
	}
}
