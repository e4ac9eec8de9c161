package keys

import (
	"bytes"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestEditTokens_takesEffectAtOnceInThisProcess(t *testing.T) {
	t.Parallel()
	dir := create(t)
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		tokens, err := OpenTokens(dir)
		secret, err2 := NewSecret("alice")
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		hash := sha256.Sum256([]byte(secret))
		if err := EditTokens(dir, []Listed{{NewToken{Owner: "alice", Scopes: []Scope{Call}}, hash}}, nil); err != nil {
			t.Fatal(err)
		}
		if owner, _ := tokens.Check(secret, Call); owner != "alice" {
			t.Errorf("a new token is that of %q", owner)
		}
		if err := EditTokens(dir, nil, []Hash{hash}); err != nil {
			t.Fatal(err)
		}
		if owner, _ := tokens.Check(secret, Call); owner != "" {
			t.Errorf("a removed token is that of %q", owner)
		}
		if waited := time.Since(begun); waited > 0 {
			t.Errorf("the checks waited for %v", waited)
		}
	})
}

func TestReplace_renewsTheCertificateAtOnceInThisProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	renew := func() []byte {
		cert, key := selfSigned(t)
		if err := errors.Join(Replace(filepath.Join(dir, keyFile), key), Replace(filepath.Join(dir, certFile), cert)); err != nil {
			t.Fatal(err)
		}
		block, _ := pem.Decode(cert)
		return block.Bytes
	}
	synctest.Test(t, func(t *testing.T) {
		renew()
		encrypted, err := OpenTLS(dir)
		if err != nil {
			t.Fatal(err)
		}
		if want := renew(); !bytes.Equal(encrypted.Certificate().Certificate[0], want) {
			t.Error("the server shows its old certificate")
		}
	})
}
