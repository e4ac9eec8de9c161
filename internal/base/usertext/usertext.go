// Package usertext reads what users give to a command or a Go program: secrets, tokens, addresses and other settings,
// in variables, files, flags and the fields of a Config. The way in which a value has arrived is no part of it.
package usertext

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/textfile"
	"github.com/tandem-actors/tandem/internal/stored"
)

// Clean returns the value in text, which may be the bytes of a file. It is decoded, and has neither blanks nor a pair of
// quotes around it. A shell removes those, but "docker run --env-file" and the "echo" of Windows keep them.
func Clean(text string) string {
	text = strings.TrimFunc(Decode([]byte(text)), IsBlank)
	for _, quote := range []string{`"`, `'`} {
		if parts := strings.Split(text, quote); len(parts) == 3 && parts[0]+parts[2] == "" {
			return strings.TrimFunc(parts[1], IsBlank)
		}
	}
	return text
}

// Decode returns the text of a file with "\n" at the ends of its lines. It drops what the joining of files leaves in
// them: a byte order mark at the start of a line, and the zero bytes that the ">>" of PowerShell puts between letters.
func Decode(data []byte) string {
	text := strings.ReplaceAll(textfile.Decode(data), "\x00", "")
	return strings.ReplaceAll(lineEnds.Replace(text), "\n\uFEFF", "\n")
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// IsBlank reports whether r is a space, or an invisible character that comes with pasted text.
func IsBlank(r rune) bool {
	switch r {
	case '\uFEFF', '\u200B', '\x1A': // A byte order mark, a zero-width space, and the end of a DOS file.
		return true
	}
	return unicode.IsSpace(r)
}

// Env returns the clean value of a variable, or "" if it is not set.
func Env(name string) string { return Clean(os.Getenv(name)) }

// EnvDir is [Env] for a directory with state. One that exists under the unclean name stays in use, because a server would
// otherwise start a new cluster.
func EnvDir(name string) string { return cmp.Or(stored.PaddedDir(os.Getenv(name)), Env(name)) }

// EnvOrFile returns the variable NAME, or else the file in NAME_FILE, as they are. It is "" if neither is set.
func EnvOrFile(name string) (string, error) {
	if Env(name) != "" {
		return os.Getenv(name), nil
	}
	path := Env(name + "_FILE")
	if path == "" {
		return "", nil
	}
	text, err := ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("the file in $%s_FILE %w", name, err)
	}
	return text, nil
}

const maxFile = 1 << 20 // Bytes.

// ReadFile returns the bytes of a file with one value, for [Clean]. An error continues a sentence about the file. It does
// not have the path, which by mistake may be the secret itself.
func ReadFile(path string) (string, error) {
	data, err := readAtMost(path, maxFile+1)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot be read: %w", err)
	case len(data) > maxFile:
		return "", fmt.Errorf("has more than %d bytes", maxFile)
	case Clean(string(data)) == "":
		return "", errors.New("is empty")
	}
	return string(data), nil
}

func readAtMost(path string, size int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, size))
}
