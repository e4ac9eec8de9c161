package enroll

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file is the machine's side of its key.

// standing asks the server about its cluster with a machine's password, so that the answer has the [Standing] of its
// key.
func (c Client) standing(ctx context.Context, password string) (info Info, err error) {
	chain, err := c.do(ctx, http.MethodGet, Path, password, nil, &info)
	if err != nil {
		return info, err
	}
	return info, c.complete(&info, chain)
}

// password returns what proves to a server that a request comes from this machine.
func (m *Member) password() (string, error) {
	ring, err := keys.OpenKeyring(m.dir, keys.Node)
	if err != nil {
		return "", err
	}
	return passwordsOf(ring)[0], nil
}

// HashIn returns the hash of the key for nodes in dir, or "" if that cannot be read. It is the [Machine.Hash] if the key
// is that of a machine.
func HashIn(dir string) string {
	password, err := (&Member{dir: dir}).password()
	if err != nil {
		return ""
	}
	return hashOf(password)
}

// Standing returns what a server has said in the last [Member.Refresh].
func (m *Member) Standing() Standing { return m.standing }

// NewApplicant returns how a machine with that name asks for a key. m is nil if it has not joined yet.
func NewApplicant(name string, m *Member) Applicant {
	a := Applicant{Name: name, Key: keys.NewMachineKey().Text()}
	if m != nil {
		a.Password, _ = m.password() // A token replaces a damaged key.
	}
	return a
}

// GetOwnKey replaces the shared key by one for this machine alone (E12). The new key is on disk before a server gets it,
// so a repeat after any failure adds no second machine. No other process may change the keys meanwhile.
func (m *Member) GetOwnKey(ctx context.Context, name string) error {
	password, err := m.password()
	if err != nil {
		return err
	}
	key, err := readFile(m.dir, nextKeyFile, asText)
	if errors.Is(err, fs.ErrNotExist) {
		key = keys.NewMachineKey().Text()
		err = writeFile(m.dir, nextKeyFile, []byte(key))
	}
	if err != nil {
		return err
	}
	g, err := m.enrollAtAny(ctx, member, password, Applicant{Name: name, Key: key})
	if err != nil {
		return err
	}
	return m.useKey(g.NodeKey)
}

// useKey ends GetOwnKey: it stores the key that a server has granted, and removes the proposed one. key is empty if
// another process of this machine has been faster.
func (m *Member) useKey(key string) error {
	if key != "" {
		if err := writeFile(m.dir, keys.Node, []byte(key)); err != nil {
			return err
		}
	}
	m.standing = Standing{}
	return os.Remove(filepath.Join(m.dir, nextKeyFile))
}
