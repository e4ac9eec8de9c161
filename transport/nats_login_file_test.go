package transport

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/base/textfile"
)

func TestCredentialsIn_readsAFileFromPowerShell(t *testing.T) {
	t.Parallel()
	const text = "\uFEFF-----BEGIN NATS USER JWT-----\r\na.b.c\r\n------END NATS USER JWT------\r\n"
	path := filepath.Join(t.TempDir(), "user.creds")
	if err := os.WriteFile(path, textfile.EncodeLike([]byte("\xff\xfe"), text), 0o600); err != nil {
		t.Fatal(err)
	}
	var o nats.Options
	if err := credentialsIn(path)(&o); err != nil {
		t.Fatal(err)
	}
	if jwt, err := o.UserJWT(); jwt != "a.b.c" {
		t.Errorf("got %q, %v", jwt, err)
	}
}
