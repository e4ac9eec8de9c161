package stored

import (
	"os"
	"strings"
)

// OwnerWords are lines that a file of owners of release 0.7.0 may have, and that name no owner.
var OwnerWords = []string{"except-logins", "with-logins"}

// PaddedDir returns the directory that the text of a variable names with its quotes or line ends, or "" if there is none.
// Releases up to 0.7.0 have made these a part of the name.
func PaddedDir(text string) string {
	for _, dir := range []string{text, strings.TrimSpace(text)} {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			return dir
		}
	}
	return ""
}
