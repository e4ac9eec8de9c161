package keys

import (
	"crypto/sha256"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/statedir"
)

// replaced maps a path to the *digest of what [Replace] has last written there. The parts of a server open their files
// separately, and all of them must see a change.
var replaced sync.Map

// Replace replaces a file in a directory of keys, so that only the owner of that directory can read it. This process
// uses the new contents at once, and others after [ReloadInterval].
func Replace(path string, data []byte) error {
	if err := statedir.ReplacePrivate(path, data); err != nil {
		return err
	}
	replaced.Store(path, new(sha256.Sum256(data)))
	return nil
}

// lastReplaced returns another pointer after each [Replace] of path, and nil before the first.
func lastReplaced(path string) *digest {
	found, _ := replaced.Load(path)
	sum, _ := found.(*digest)
	return sum
}
