// Package nodeenv reads the variables that configure the node of a Go program. They have the names and the syntax of those
// for "tandem start". An empty variable counts as unset, and all errors match [fault.ErrMisuse].
package nodeenv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/bytesize"
	"github.com/tandem-actors/tandem/internal/base/duration"
)

// Settings are those that do not depend on the node's way into its cluster. They are zero without their variables.
type Settings struct {
	Name, Owner                  string
	CancelGrace, LinkTimeout     time.Duration
	MaxTasks, Buffer, MaxMessage int
}

// Read returns the settings, and an error that lists all wrong variables.
func Read() (Settings, error) {
	s := Settings{Name: os.Getenv("TANDEM_NAME"), Owner: os.Getenv("TANDEM_OWNER")}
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
	text := strings.TrimSpace(os.Getenv(name))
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

// Secret returns the variable NAME, or else the content of the file in NAME_FILE, without surrounding space.
func Secret(name string) (string, error) {
	secret, path := strings.TrimSpace(os.Getenv(name)), os.Getenv(name+"_FILE")
	if secret != "" || path == "" {
		return secret, nil
	}
	text, err := os.ReadFile(path)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err // By mistake, the path may be the secret itself.
	}
	if err != nil {
		return "", fmt.Errorf("%w: the file in $%s_FILE cannot be read: %w", fault.ErrMisuse, name, err)
	}
	secret = strings.TrimSpace(string(text))
	if secret == "" {
		return "", fmt.Errorf("%w: the file in $%s_FILE is empty", fault.ErrMisuse, name)
	}
	return secret, nil
}

// WithholdSecret removes the secret of equal copies from the environment. It would make any child process an admin.
func WithholdSecret() error {
	return errors.Join(os.Unsetenv("TANDEM_SECRET"), os.Unsetenv("TANDEM_SECRET_FILE"))
}
