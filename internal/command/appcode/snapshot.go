package appcode

import (
	_ "embed"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/tandem-actors/tandem/internal/job/pool"
)

//go:embed snapshot.cjs
var nodeLoader []byte

// Snapshots saves code in temporary files, from which the workers of Python apps and of Node.js load it. The zero value
// is ready for use, and must be closed. It is not safe for concurrent use.
type Snapshots struct {
	dir      string
	versions map[string]bool
}

// Pin saves c, and returns cfg changed so that its workers load that copy, whatever happens to the source files. Node.js
// gets a loader as a flag, and Python a variable.
func (s *Snapshots) Pin(cfg pool.Config, c *Code) (pool.Config, error) {
	stem, err := s.save(c)
	if err == nil && cfg.User != "" {
		err = os.Chmod(s.dir, 0o711) //nolint:gosec // That user must reach the files.
	}
	if err != nil {
		return cfg, err
	}
	if isNodeJS(cfg.Command) {
		cfg.Command = slices.Concat(cfg.Command[:1], []string{"--require=" + stem + ".cjs"}, cfg.Command[1:])
		return cfg, nil
	}
	env := map[string]string{"TANDEM_CODE_SNAPSHOT": stem + ".json"}
	maps.Copy(env, cfg.Env)
	cfg.Env = env
	return cfg, nil
}

// save writes the files for c, unless they exist, and returns their path without its extension.
//
//nolint:gosec // Workers may run as other users. Otherwise the directory is private.
func (s *Snapshots) save(c *Code) (stem string, err error) {
	if s.dir == "" {
		if s.dir, err = os.MkdirTemp("", "tandem-code-"); err != nil {
			return "", err
		}
		s.versions = map[string]bool{}
	}
	version := c.Version()
	stem = filepath.Join(s.dir, version)
	if s.versions[version] {
		return stem, nil
	}
	sources, err := json.Marshal(c.Sources)
	err = errors.Join(err, os.WriteFile(stem+".json", sources, 0o644), os.WriteFile(stem+".cjs", nodeLoader, 0o644))
	s.versions[version] = err == nil
	return stem, err
}

// KeepOnly removes the saved files of each version that is not among codes.
func (s *Snapshots) KeepOnly(codes map[string]*Code) {
	unused := maps.Clone(s.versions)
	for _, c := range codes {
		delete(unused, c.Version())
	}
	for version := range unused {
		delete(s.versions, version)
		_ = os.Remove(filepath.Join(s.dir, version+".json")) // Close tries again.
		_ = os.Remove(filepath.Join(s.dir, version+".cjs"))
	}
}

// Close removes all files.
func (s *Snapshots) Close() error { return os.RemoveAll(s.dir) }
