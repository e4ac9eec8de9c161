package process

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// Secrets are the files and directories that programs must not read or change. They need not exist yet. The zero value
// has none. It is safe for concurrent use, and must be closed after the last start of a program.
type Secrets struct {
	mu        sync.Mutex // Guards what follows.
	paths     []string   // Absolute, like places.
	places    []string
	hasPlaces bool // Whether the missing ones have been created.
	found     foundSecrets
}

// Add adds files and directories. It ignores empty paths, and those of pipes and devices.
func (s *Secrets) Add(paths ...string) { s.addTo(&s.paths, paths) }

// AddPlaces adds directories into which secrets may come while a program runs. They are hidden only together with a
// secret, and by Landlock only if that closes no further directory. For a namespace, a missing one is created, because
// only what exists can be covered.
func (s *Secrets) AddPlaces(dirs ...string) { s.addTo(&s.places, dirs) }

func (s *Secrets) addTo(list *[]string, paths []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range paths {
		// A name like /dev/fd/63 may later stand for any other file of this process.
		if info, err := os.Stat(path); path == "" || err == nil && !isFileOrDir(info) {
			continue
		}
		if path, _ = filepath.Abs(path); !slices.Contains(*list, path) {
			*list = append(*list, path)
		}
	}
}

func isFileOrDir(info fs.FileInfo) bool { return info.IsDir() || info.Mode().IsRegular() }

// Close releases the descriptors of s.
func (s *Secrets) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found.close()
}

// A Hiding keeps [Secrets] from programs, see [Restrictions].
type Hiding struct {
	Secrets *Secrets
	// Needed are paths that programs need, besides the working, home and temporary directory. A directory that has one is
	// not hidden as a whole, but the secrets in it are.
	Needed []string
	// Lent are directories and files that programs may use with all secrets in them.
	Lent []string
	// Shown are files that programs may read, although they or their directories are secrets.
	Shown []string
	// StandIn, if not nil, takes the place of a hidden directory.
	StandIn *StandIn
	// AvoidsLandlock leaves the secrets readable where no namespace can hide them.
	AvoidsLandlock bool
}

// A StandIn is what programs see in place of a directory. It needs a namespace.
type StandIn struct {
	Dir string
	// Files returns their contents by name. It is called again after a change of Dir.
	Files func() map[string][]byte
	// Otherwise is a secret that programs may use if they cannot get the stand-in. It may be empty.
	Otherwise string
}

// A viewKey tells apart what programs see. It differs if an earlier program misses a secret or a mount, is shown outdated
// copies, or cannot open new files beside the way to a secret.
type viewKey string

// An Outlook says what a [Hiding] does for programs that start now.
type Outlook struct {
	// Exposed are the secrets that cannot be hidden, and Why says why. Programs of another user may still lack the permission.
	Exposed []string
	Why     error
	// Closed are the directories that programs could change if Landlock did not hide a secret below them. Programs can
	// neither create nor remove files there. Closing has what is hidden below them.
	Closed, Closing []string
	// LacksStandIn says that programs get [StandIn].Otherwise.
	LacksStandIn bool
}
