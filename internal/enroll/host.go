package enroll

import (
	"io"
	"os"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// LockDir makes the state directory at path, and keeps other processes from running in it until the result is closed.
func LockDir(path string) (io.Closer, error) {
	dir, err := statedir.OpenOwn(path)
	if err != nil {
		return nil, usererr.Errorf(usererr.Permission, "give --state-dir a directory that you can write to", "%w", err)
	}
	lock, err := dir.File("machine").Lock()
	if err != nil {
		return nil, usererr.Errorf(usererr.Failed, "is this command running already? a second one needs its own --state-dir", "%w", err)
	}
	return lock, nil
}

// HostName returns the name of this machine.
func HostName() string {
	name, _ := os.Hostname() // Without one, a node makes up its name.
	return strings.TrimSpace(name)
}
