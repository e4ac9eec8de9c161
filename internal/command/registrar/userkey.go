package registrar

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

// accountHome returns the home of this user's account, or "". Unlike $HOME and $XDG_STATE_HOME, it is the same for all
// registrars of the user, whatever has started them.
func accountHome() string {
	account, err := user.Current()
	if err != nil {
		return ""
	}
	return account.HomeDir
}

// findUserKey gives a registrar that serves only its own user the secret by which it recognizes that user's other registrars.
// One without peers can do without: a registrar that names it as a peer has the same home, and reports the error.
func (s *server) findUserKey(home string) (err error) {
	if !s.OwnUserOnly {
		return nil
	}
	s.UserKey, err = userKeyIn(home)
	if err != nil && len(s.Join) > 0 {
		const hint = "give your account a home that it can write to, or give all registrars --keys or --" + cli.OtherUsersFlag
		return cli.Errorf(cli.Failed, hint, "registrars without keys recognize each other by a secret in your home: %w", err)
	}
	return nil
}

// userKeyIn returns the secret below home, and makes it if there is none. It does not create a missing home.
func userKeyIn(home string) ([]byte, error) {
	if _, err := os.Stat(home); err != nil {
		return nil, fmt.Errorf("no home directory at %q", home)
	}
	dir := filepath.Join(home, ".local", "state", "tandem", "gossip")
	if err := statedir.MakePrivate(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "key")
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		// Of two registrars that start at once, only one makes the link, and the other never sees a part of the key.
		draft, offer := path+"-"+rand.Text(), make([]byte, daemon.UserKeySize)
		_, _ = rand.Read(offer) // It never fails.
		if err := statedir.ReplacePrivate(draft, offer); err != nil {
			return nil, err
		}
		_, _ = os.Link(draft, path), os.Remove(draft) // The read below tells whether there is a key.
	}
	key, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if len(key) != daemon.UserKeySize {
		return nil, fmt.Errorf("%s is damaged: remove it", path)
	}
	return key, nil
}
