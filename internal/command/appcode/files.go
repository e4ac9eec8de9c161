package appcode

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"time"
)

// clockStep is the coarsest step of a file system's clock. Within it, a file may change and keep its times.
const clockStep = 2 * time.Second

var moduleFile = regexp.MustCompile(`^\w+\.py$`)

// A digest is the hash of a file's text. It is zero for a file that cannot be read.
type digest [sha256.Size]byte

func digestOf(text []byte) digest {
	if text == nil {
		return digest{}
	}
	return sha256.Sum256(text)
}

// A file is a watched file.
type file struct {
	tried digest // what the last reload has read
	now   digest // what the last look has found

	info      os.FileInfo // nil if it is missing
	since     time.Time   // when info was first seen
	isSteady  bool        // whether each further change shows in info
	isTouched bool        // whether its time has changed since the last reload began
}

// look updates f from the file at path, and reports whether its text has changed.
func (f *file) look(path string) bool {
	info, _ := os.Stat(path)
	switch {
	case info == nil || f.info == nil:
		f.since = time.Now()
	case !reflect.DeepEqual(info.Sys(), f.info.Sys()): // That has the time of the last change, which no program can set.
		f.since = time.Now()
		f.isTouched = f.isTouched || !info.ModTime().Equal(f.info.ModTime())
	case f.isSteady:
		return false
	}
	before := f.now
	f.info = info
	f.isSteady = time.Since(f.since) > clockStep
	f.now = digest{}
	if info != nil {
		f.now = digestOf(read(path))
	}
	return f.now != before
}

// isHalfSaved reports whether an editor may have moved or emptied f in order to write it.
func (f *file) isHalfSaved() bool { return f.now != f.tried && (f.info == nil || f.info.Size() == 0) }

// modulesIn returns the paths of the Python files in folder.
func modulesIn(folder string) (paths []string) {
	entries, _ := os.ReadDir(folder) // It may have been removed.
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".py" && moduleFile.MatchString(e.Name()) {
			paths = append(paths, filepath.Join(folder, e.Name()))
		}
	}
	return paths
}
