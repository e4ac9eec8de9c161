package process

import (
	"path/filepath"
	"strings"
)

// Sees reports whether a command that starts in dir may see a file. Of sandboxes it knows only bubblewrap, whose
// programs see only the directories that it binds.
func Sees(command []string, dir, file string) bool {
	if filepath.Base(command[0]) != "bwrap" {
		return true
	}
	for i, source := range command[1:] {
		// As in --ro-bind SOURCE TARGET.
		if !strings.Contains(command[i], "bind") && !strings.Contains(command[i], "overlay") {
			continue
		}
		if !filepath.IsAbs(source) {
			source = filepath.Join(dir, source)
		}
		if isWithin(file, source) {
			return true
		}
	}
	return false
}

// isWithin reports whether file is dir, or is below it.
func isWithin(file, dir string) bool {
	below, err := filepath.Rel(realPath(dir), realPath(file))
	return err == nil && filepath.IsLocal(below)
}

// realPath returns the absolute path of a file, without symbolic links if the file exists.
func realPath(file string) string {
	file, _ = filepath.Abs(file)
	if resolved, err := filepath.EvalSymlinks(file); err == nil {
		return resolved
	}
	return file
}
