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

	// maxKeys is of one ring: a key and its successor, or predecessor.
	maxKeys = 2
)

// A Purpose is what a key is derived for: who learns one derived key knows no
// other.
type Purpose string

// The purposes.
const (
	gossip Purpose = "gossip" // encrypts it
	login  Purpose = "login"  // proves to a broker who one is
	Link   Purpose = "link"   // is the password of links between brokers
	mark   Purpose = "mark"   // is shown to people

	session Purpose = "session" // seals the sessions of browsers
)

// A Ring is a file of keys, the first of which is used. It is safe for
// concurrent use.
type Ring struct{ file *file[[][]byte] }

// OpenRing opens the file of that name in dir. The error, an [*Error], says what to
// do. Later the ring follows the file; if that becomes unusable, what it held
// before counts.
func OpenRing(dir, name string) (*Ring, error) {
	f, err := open(dir, name, parseRing)
	if err != nil {
		return nil, err
	}
	return &Ring{f}, nil
}

// Derive returns a key of 32 bytes for each that the file holds, in its order.
// There is at least one.
func (r *Ring) Derive(p Purpose) [][]byte {
	all, _ := r.file.get()
	derived := make([][]byte, len(all))
	for i, key := range all {
		derived[i] = derive(key, p)
	}
	return derived
}

// Fingerprints returns a mark for each key, by which people tell whether two files
// hold the same.
func (r *Ring) Fingerprints() []string {
	var marks []string
	for _, key := range r.Derive(mark) {
		marks = append(marks, hex.EncodeToString(key[:4]))
	}
	return marks
}

// Err returns why the file is not what is in force, or nil.
func (r *Ring) Err() error {
	_, err := r.file.get()
	return err
}

// Gossip returns what gossip is encrypted with, for who asks now and then, one call at
// a time. It tells log when the file cannot be used any more.
func (r *Ring) Gossip(log *slog.Logger) func() [][]byte {
	told := ""
	return func() [][]byte {
		text := ""
		if err := r.Err(); err != nil {
			text = err.Error()
		}
		if text != told && text != "" {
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

func parseRing(text string) (all [][]byte, err error) {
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

// formatRing undoes parseRing.
func formatRing(all [][]byte) []byte {
	var b strings.Builder
	for _, key := range all {
		b.WriteString(base64.StdEncoding.EncodeToString(key) + "\n")
	}
	return []byte(b.String())
}
