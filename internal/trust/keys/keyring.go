package keys

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

const (
	keySize = 32 // bytes of a key

	// maxKeys is the size of a keyring during a rotation: the key in use, and its successor or predecessor.
	maxKeys = 2
)

// A Purpose names what a key is derived for. One derived key reveals nothing about the others.
type Purpose string

// The purposes.
const (
	gossip Purpose = "gossip" // encrypts gossip
	login  Purpose = "login"  // authenticates clients to a broker
	Link   Purpose = "link"   // is the password of links between brokers
	Enroll Purpose = "enroll" // is the password with which servers and machines that have joined ask a server
	mark   Purpose = "mark"   // gives the fingerprints that are shown to people

	session  Purpose = "session"  // signs browser sessions
	Handover Purpose = "handover" // protects a history on its way to the next registrar
)

// A Keyring is a file of keys. The first key is used, and all are accepted. It is safe for concurrent use.
type Keyring struct{ file *file[[][]byte] }

// OpenKeyring opens the named keyring in dir. Its error is an [*Error] with a hint. The keyring follows later
// changes of the file. If the file becomes unusable, the previous keys stay in effect.
func OpenKeyring(dir, name string) (*Keyring, error) {
	f, err := open(dir, name, parseKeyring)
	if err != nil {
		return nil, err
	}
	return &Keyring{f}, nil
}

// Derive returns a key of 32 bytes for each that the file holds, in its order.
// There is at least one.
func (r *Keyring) Derive(p Purpose) [][]byte {
	all, _ := r.file.get()
	derived := make([][]byte, len(all))
	for i, key := range all {
		derived[i] = derive(key, p)
	}
	return derived
}

// Fingerprints returns a short fingerprint of each key, so that people can compare two files.
func (r *Keyring) Fingerprints() []string {
	var marks []string
	for _, key := range r.Derive(mark) {
		marks = append(marks, hex.EncodeToString(key[:4]))
	}
	return marks
}

// Err returns the error of the latest read of the file, or nil.
func (r *Keyring) Err() error {
	_, err := r.file.get()
	return err
}

// Gossip returns a function that returns the current keys for gossip encryption. That function is not safe for
// concurrent use. If the file becomes unusable, it logs each new error once.
func (r *Keyring) Gossip(log *slog.Logger) func() [][]byte {
	told := ""
	return func() [][]byte {
		text := ""
		if err := r.Err(); err != nil {
			text = err.Error()
		}
		if text != told && text != "" {
			// Log: Repair the file. The process would not start again with it.
			log.Error("keys cannot be read any more; those of before count", slog.String("error", text))
		}
		told = text
		return r.Derive(gossip)
	}
}

func derive(key []byte, p Purpose) []byte {
	h := hmac.New(sha256.New, key)
	_, _ = h.Write([]byte("tandem " + p)) // It never fails.
	return h.Sum(nil)
}

func parseKeyring(text string) (all [][]byte, err error) {
	err = lines(text, func(line string) error {
		key, err := base64.StdEncoding.DecodeString(strings.Join(words(line), " "))
		switch {
		case err != nil || len(key) != keySize:
			return fmt.Errorf("not %d bytes in base64", keySize)
		case slices.ContainsFunc(all, func(other []byte) bool { return hmac.Equal(key, other) }):
			return errors.New("the same key once more")
		case len(all) == maxKeys:
			return fmt.Errorf("more than %d keys: drop the old one first", maxKeys)
		}
		all = append(all, key)
		return nil
	})
	if err == nil && len(all) == 0 {
		err = errors.New("it holds no key")
	}
	return all, err
}

// formatKeyring undoes parseKeyring.
func formatKeyring(all [][]byte) []byte {
	var b strings.Builder
	for _, key := range all {
		b.WriteString(base64.StdEncoding.EncodeToString(key) + "\n")
	}
	return []byte(b.String())
}
