package keys

import (
	"crypto/hmac"
	"errors"
)

// A MachineKey is the key that one machine has in its file node, in place of the one that all nodes share. Its nodes log
// in as all others do.
type MachineKey struct{ key, login []byte }

// NewMachineKey generates a key.
func NewMachineKey() MachineKey { return machineKeyOf(random()) }

func machineKeyOf(key []byte) MachineKey { return MachineKey{key, derive(key, login)} }

// ParseMachineKey reads the first key in the text of a keyring.
func ParseMachineKey(text string) (MachineKey, error) {
	all, err := parseKeyring(text)
	if err != nil {
		return MachineKey{}, errors.Join(errors.New("not a key"), err)
	}
	return machineKeyOf(all[0]), nil
}

// Text returns a keyring that has only k. It is a secret.
func (k MachineKey) Text() string { return string(formatKeyring([][]byte{k.key})) }

// Derive derives a key of 32 bytes for purpose p from k.
func (k MachineKey) Derive(p Purpose) []byte { return derive(k.key, p) }

// HasMade reports whether p was made with k, which shows that its client has that key.
func (k MachineKey) HasMade(p *Proof) bool { return hmac.Equal(seal(k.login, p.text), p.mark) }
