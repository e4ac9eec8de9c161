// Package nodeenv reads the variables that configure the node of a Go program. They have the names and the syntax of those
// for "tandem start". An empty variable counts as unset, and all errors match [fault.ErrMisuse].
package nodeenv

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/bytesize"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// Settings are those that do not depend on the node's way into its cluster. They are zero without their variables.
type Settings struct {
	Name, Owner                  string
	CancelGrace, LinkTimeout     time.Duration
	MaxTasks, Buffer, MaxMessage int
}

// Read returns the settings, and an error that lists all wrong variables.
func Read() (Settings, error) {
	s := Settings{Name: usertext.Env("TANDEM_NAME"), Owner: usertext.Env("TANDEM_OWNER")}
	err := errors.Join(
		readLimit("CANCEL_GRACE", &s.CancelGrace, duration.Parse, "a duration like 5s"),
		readLimit("LINK_TIMEOUT", &s.LinkTimeout, duration.Parse, "a duration like 10s"),
		readLimit("MAX_TASKS", &s.MaxTasks, strconv.Atoi, "a whole number"),
		readLimit("BUFFER", &s.Buffer, strconv.Atoi, "a whole number"),
		readLimit("MAX_MESSAGE", &s.MaxMessage, parseSize, "a size like 64MiB"),
	)
	return s, err
}

func readLimit[T int | time.Duration](name string, to *T, parse func(string) (T, error), want string) error {
	name = "TANDEM_LIMITS_" + name
	text := usertext.Env(name)
	if text == "" {
		return nil
	}
	v, err := parse(text)
	if err != nil || v <= 0 {
		return fmt.Errorf("%w: $%s is %.64q: want %s, above zero", fault.ErrMisuse, name, text, want)
	}
	*to = v
	return nil
}

func parseSize(text string) (int, error) {
	var size bytesize.Bytes
	if err := size.UnmarshalText([]byte(text)); err != nil {
		return 0, err
	}
	return strconv.Atoi(strconv.FormatInt(int64(size), 10)) // It fails if an int has too few bits.
}

// Secret returns the variable NAME, or else the content of the file in NAME_FILE, for [usertext.Clean].
func Secret(name string) (string, error) {
	text, err := usertext.EnvOrFile(name)
	if err != nil {
		return "", fmt.Errorf("%w: %w", fault.ErrMisuse, err)
	}
	return text, nil
}

// JoinToken returns the token in $TANDEM_JOIN_TOKEN, or else that in the file $TANDEM_JOIN_TOKEN_FILE.
func JoinToken() (string, error) {
	const name = "TANDEM_JOIN_TOKEN"
	text, err := Secret(name)
	if text == "" || usertext.Env(name) != "" {
		return usertext.Clean(text), err
	}
	token, err := keys.TokenIn(usertext.Decode([]byte(text)))
	if err != nil {
		return "", fmt.Errorf("%w: the file in $%s_FILE: %w", fault.ErrMisuse, name, err)
	}
	return token, nil
}

// WithholdSecret removes the secret of equal copies from the environment. It would make any child process an admin.
func WithholdSecret() error {
	return errors.Join(os.Unsetenv("TANDEM_SECRET"), os.Unsetenv("TANDEM_SECRET_FILE"))
}
