package appcode

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

var (
	javaScript   = []string{".js", ".mjs", ".cjs", ".jsx", ".ts", ".mts", ".cts", ".tsx"}
	otherScripts = []string{".py", ".rb", ".sh", ".pl", ".php", ".lua", ".R", ".jl"}

	// These also match in comments and strings, which at worst adds a file.
	namedImport    = lazy.Regexp(`\b(?:from|import|require)\s*\(?\s*["']([^"'\n]+)["']`)
	computedImport = lazy.Regexp(`\b(?:import|require)\(\s*(?:[^"'\s)]|["'][^"'\n]*["']\s*\+)`)
	scriptName     = lazy.Regexp(`["']([^"'\n]+\.[cm]?[jt]s)["']`) // As for a thread or a child process.
	loadingFlag    = lazy.Regexp(`^(?:-r$|--(?:require|import|loader|experimental-loader|env-file))`)
	packageName    = lazy.Regexp(`^(?:@[\w.-]+/)?\w[\w.-]*`)
)

// OfCommand returns the code of a command that runs in dir: the scripts that it names, and what those in JavaScript or
// TypeScript import. It returns nil if the command names no script.
func OfCommand(command []string, dir string) *Code {
	s := scanner{Code{Sources: map[string][]byte{}, IsPartial: !isNodeJS(command)}, map[string]bool{}}
	for _, arg := range slices.Concat(command, npmScript(command, dir)) {
		s.IsPartial = s.IsPartial || loadingFlag().MatchString(arg) // Such code may also give imports another meaning.
		if ext := filepath.Ext(arg); !slices.Contains(javaScript, ext) && !slices.Contains(otherScripts, ext) {
			continue
		}
		if path, err := filepath.Abs(resolve(dir, arg)); err == nil {
			s.addFile(path)
			s.IsPartial = s.IsPartial || s.Sources[path] == nil
		}
	}
	if len(s.Sources) == 0 {
		return nil
	}
	if program, err := exec.LookPath(command[0]); err == nil && isNodeJS(command) {
		s.libraries[program] = true
	}
	s.Libraries = stamp(slices.Sorted(maps.Keys(s.libraries)))
	return &s.Code
}

// npmScript returns the words of the script in dir's package.json that command runs, or nil. It leaves out a script with
// several steps, which may build the file that it runs: each start of a worker would look like an edit.
func npmScript(command []string, dir string) []string {
	words := slices.DeleteFunc(slices.Clone(command), func(word string) bool {
		return word == "run" || strings.HasPrefix(word, "-")
	})
	if len(words) < 2 || filepath.Base(words[0]) != "npm" {
		return nil
	}
	var manifest struct {
		Scripts map[string]string `json:"scripts"`
	}
	_ = json.Unmarshal(read(filepath.Join(dir, "package.json")), &manifest) // npm reports a bad file.
	script := manifest.Scripts[words[1]]
	if strings.ContainsAny(script, "&;") || manifest.Scripts["pre"+words[1]] != "" {
		return nil
	}
	return strings.FieldsFunc(script, func(r rune) bool { return strings.ContainsRune(` "'`, r) })
}

// isNodeJS reports whether command starts Node.js.
func isNodeJS(command []string) bool {
	return strings.TrimSuffix(filepath.Base(command[0]), ".exe") == "node"
}

func resolve(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// A scanner follows imports.
type scanner struct {
	Code
	libraries map[string]bool // files and folders, which need not exist
}

// addFile adds the file at path, which need not exist, and all that it imports.
func (s *scanner) addFile(path string) {
	if _, isKnown := s.Sources[path]; isKnown {
		return
	}
	text := read(path)
	s.Sources[path] = text
	if text == nil || !slices.Contains(javaScript, filepath.Ext(path)) {
		return
	}
	if target, err := filepath.EvalSymlinks(path); err == nil && target != path { // Node.js imports from there.
		s.addFile(target)
		return
	}
	s.IsPartial = s.IsPartial || computedImport().Match(text)
	for _, match := range scriptName().FindAllSubmatch(text, -1) {
		s.addFile(filepath.Join(filepath.Dir(path), string(match[1])))
	}
	for _, match := range namedImport().FindAllSubmatch(text, -1) {
		s.addImport(filepath.Dir(path), strings.TrimPrefix(string(match[1]), "file://"))
	}
}

// addImport adds what a file in dir imports by name.
func (s *scanner) addImport(dir, name string) {
	if strings.HasPrefix(name, "node:") {
		return // It is built into Node.js.
	}
	switch {
	case strings.HasPrefix(name, ".") || filepath.IsAbs(name):
		path := resolve(dir, name)
		s.addFile(path)
		if s.Sources[path] != nil {
			return
		}
		s.IsPartial = s.IsPartial || read(filepath.Join(path, "package.json")) != nil
		s.addFile(path + ".json")
		stem := path
		if ext := filepath.Ext(path); slices.Contains(javaScript, ext) {
			stem = strings.TrimSuffix(path, ext) // TypeScript imports a.ts as a.js, and a.mts as a.mjs.
		}
		for _, ext := range javaScript {
			s.addFile(stem + ext)
			s.addFile(filepath.Join(path, "index"+ext))
		}
	case packageName().MatchString(name):
		for last := ""; dir != last; last, dir = dir, filepath.Dir(dir) {
			// These files change with the packages that others depend on.
			for _, entry := range []string{".package-lock.json", ".modules.yaml", ".yarn-integrity", packageName().FindString(name)} {
				s.libraries[filepath.Join(dir, "node_modules", entry)] = true
			}
		}
	default: // An alias, like #db.
		s.IsPartial = true
	}
}

// stamp returns a hash of the sizes and times of the files at paths, and of the scripts in the folders at paths.
func stamp(paths []string) string {
	hash := sha256.New()
	for _, path := range paths {
		root, _ := filepath.EvalSymlinks(path) // What cannot be read is left out.
		_ = filepath.Walk(root, func(file string, info fs.FileInfo, err error) error {
			isFile := err == nil && !info.IsDir()
			isScript := slices.Contains(javaScript, filepath.Ext(file))
			if isFile && (file == root || isScript) {
				fmt.Fprintln(hash, file, info.Size(), info.ModTime().UnixNano())
			}
			return nil
		})
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}

// read returns the text of a regular file, or nil if it cannot be read.
func read(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // Opening a pipe may block forever.
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	return text
}
