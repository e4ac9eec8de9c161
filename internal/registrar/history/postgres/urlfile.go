package postgres

import (
	"fmt"
	"io"
	"os"
)

const maxURL = 16 << 10 // Bytes.

// ReadURL returns the content of a file that has the URL of a database.
func ReadURL(file string) (string, error) {
	in, err := os.Open(file)
	if err != nil {
		return "", fmt.Errorf("file with the database: %w", err)
	}
	defer in.Close()
	data, err := io.ReadAll(io.LimitReader(in, maxURL))
	if len(data) == maxURL {
		return "", fmt.Errorf("%s is too long for a URL", file)
	}
	return string(data), err
}
