package enroll

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file gives a server the keys of a seed: a directory that somebody else has made for all servers, such as a Secret
// of Kubernetes. It has node, registrar, tokens, ca.crt and ca.key, and may have owners.

// seededFile has the tokens that the seed had last, so that the server notices when one of them is removed.
const seededFile = "tokens.seeded"

const hintSeed = "it needs the files of \"tandem keys new\", and ca.crt and ca.key of an authority that lasts for many years"

// ErrOtherSeed says that a server has the keys of another cluster than its seed.
var ErrOtherSeed = errors.New("the authorities differ")

// OpenSeeded returns the state of the server in stateDir, with the keys and tokens of seed. If there is none, it makes it.
func OpenSeeded(stateDir, seed string) (*State, error) {
	grant, cert, err := readSeed(seed)
	if err != nil {
		return nil, err
	}
	s, err := Open(stateDir)
	if errors.Is(err, ErrNoState) {
		if time.Until(cert.NotAfter) < 365*day { // No cluster can replace its authority.
			return nil, &keys.Error{Path: filepath.Join(seed, caFile), Err: errors.New("it expires within a year"), Hint: hintSeed}
		}
		s, err = Create(stateDir, grant)
	}
	if err != nil {
		return nil, err
	}
	if err := s.follow(seed); err != nil {
		return nil, err
	}
	return Open(stateDir) // It has the keys that follow has just written.
}

// readSeed returns the files of seed as a server token would yield them, and the certificate of its authority.
func readSeed(seed string) (*Grant, *x509.Certificate, error) {
	files, err := readSeedKeys(seed)
	if err != nil {
		return nil, nil, err
	}
	pair, err := loadAuthority(seed)
	if err == nil && !pair.Leaf.IsCA {
		err = errors.New("ca.crt is not the certificate of an authority")
	}
	if err != nil {
		return nil, nil, &keys.Error{Path: seed, Err: err, Hint: hintSeed}
	}
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return nil, nil, &keys.Error{Path: filepath.Join(seed, caKeyFile), Err: err, Hint: hintSeed}
	}
	return &Grant{
		Info:    Info{Authority: string(issuer.Encode(pair.Leaf.Raw))},
		NodeKey: files[keys.Node], RegistrarKey: files[keys.Registrar], Ledger: &Ledger{Version: formatVersion},
		AuthorityKey: string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
	}, pair.Leaf, nil
}

// loadAuthority returns the authority in dir, whose key may have any usual form.
func loadAuthority(dir string) (tls.Certificate, error) {
	cert, badCert := os.ReadFile(filepath.Join(dir, caFile))
	key, badKey := os.ReadFile(filepath.Join(dir, caKeyFile))
	if err := errors.Join(badCert, badKey); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair([]byte(usertext.Decode(cert)), []byte(usertext.Decode(key)))
}

// readSeedKeys returns the files of seed that may change, if all of them can be used.
func readSeedKeys(seed string) (map[string]string, error) {
	for _, role := range []string{keys.Node, keys.Registrar} {
		if _, err := keys.OpenKeyring(seed, role); err != nil {
			return nil, err
		}
	}
	if _, err := keys.ListedTokens(seed); err != nil && !errors.Is(err, keys.ErrNoToken) { // The ledger has tokens, too.
		return nil, err
	}
	files := make(map[string]string)
	for _, name := range []string{keys.Node, keys.Registrar, keys.Tokens} {
		text, err := os.ReadFile(filepath.Join(seed, name))
		if err != nil {
			return nil, &keys.Error{Path: seed, Err: err, Hint: hintSeed}
		}
		files[name] = usertext.Decode(text)
	}
	return files, nil
}

// follow gives the server the present keys, tokens and owners of seed. The tokens of the ledger stay. It changes nothing if
// seed has another authority.
func (s *State) follow(seed string) error {
	files, err := readSeedKeys(seed)
	if err != nil {
		return err
	}
	cert, err := readFile(seed, caFile, parseCertificate) // After the keys, in case all files are just being replaced.
	if err != nil {
		return err
	}
	if pinOf(cert) != s.Pin() { // The server may have the last copy of its own keys.
		return ErrOtherSeed
	}
	lock, err := s.lock()
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	if err := writeFiles(s.dir, map[string]string{keys.Node: files[keys.Node], keys.Registrar: files[keys.Registrar]}); err != nil {
		return err
	}
	return errors.Join(s.replaceSeededTokens(files[keys.Tokens]), s.followOwners(seed))
}

// replaceSeededTokens puts the lines of next into the file of tokens, in place of those that the seed had before.
func (s *State) replaceSeededTokens(next string) error {
	previous, err := readFile(s.dir, seededFile, asText)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if previous == next {
		return nil
	}
	all, err := readFile(s.dir, keys.Tokens, asText)
	if err != nil {
		return err
	}
	seeded := strings.Split(previous+"\n"+next, "\n") // After a crash, the file may have those of next already.
	own := slices.DeleteFunc(strings.Split(all, "\n"), func(line string) bool { return line == "" || slices.Contains(seeded, line) })
	if err := writeFile(s.dir, keys.Tokens, []byte(strings.Join(append(own, next), "\n"))); err != nil {
		return err
	}
	return writeFile(s.dir, seededFile, []byte(next))
}

// KeepSeed gives the server the changes of the keys and tokens in seed, until ctx is done.
func (s *Service) KeepSeed(ctx context.Context, seed string) {
	s.repeat(ctx, shareInterval, "take the keys in "+seed, func() error { return s.State.follow(seed) })
}
