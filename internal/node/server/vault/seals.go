package vault

import (
	"crypto/aes"
	"crypto/cipher"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/trust/secret"
)

// This file decides which secrets open the vault, without I/O.

const (
	// renewInterval is how often a copy says that it still has its secrets.
	renewInterval = 15 * time.Second
	// holdTime is how long that counts.
	holdTime = 4 * renewInterval
)

// A holding has the data key, sealed with each secret of one copy.
type holding struct {
	Copy    string    `json:"copy"`
	Seals   [][]byte  `json:"seals"`
	Proof   []byte    `json:"proof"`            // Nothing, sealed with the data key.
	Renewed time.Time `json:"renewed,omitzero"` // By the clock of the database. It is zero once the copy has stopped.
}

// renewed returns own, and those of all whose copies still run at now. So the result is never empty (V3), and a secret
// that no running copy has is gone (V4).
func renewed(all []holding, own holding, now time.Time) []holding {
	running := slices.DeleteFunc(slices.Clone(all), func(h holding) bool { return h.Copy == own.Copy || now.Sub(h.Renewed).Abs() > holdTime })
	return append(running, own)
}

// isFor reports whether all are about dataKey. A copy must not touch the seals of a cluster that has taken the place of its own.
func isFor(all []holding, dataKey []byte) bool {
	return slices.ContainsFunc(all, func(h holding) bool {
		_, err := unseal(dataKey, h.Proof)
		return err == nil
	})
}

// sealsOf returns dataKey as each of secrets seals it.
func sealsOf(dataKey []byte, secrets secret.Set) (seals [][]byte) {
	for _, s := range secrets {
		seals = append(seals, seal(keyOf(s), dataKey))
	}
	return seals
}

// findDataKey returns the data key, or nil if none of secrets opens a seal in all.
func findDataKey(all []holding, secrets secret.Set) []byte {
	for _, s := range secrets {
		for _, h := range all {
			for _, sealed := range h.Seals {
				if dataKey, err := unseal(keyOf(s), sealed); err == nil && len(dataKey) == keySize {
					return dataKey
				}
			}
		}
	}
	return nil
}

const keySize = 32

func keyOf(s secret.Secret) []byte { return s.Key("seal of the data key") }

func cipherOf(key []byte) cipher.AEAD {
	return must.Get(cipher.NewGCMWithRandomNonce(must.Get(aes.NewCipher(key))))
}

func seal(key, plain []byte) []byte { return cipherOf(key).Seal(nil, nil, plain, nil) }

func unseal(key, sealed []byte) ([]byte, error) { return cipherOf(key).Open(nil, nil, sealed, nil) }
