package cli

import (
	"fmt"
	"os"
	"os/user"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// Me returns the name of the person who runs this command: $TANDEM_AS, the user who invoked sudo, or the current
// user.
func Me() string {
	if name := usertext.Env("TANDEM_AS"); name != "" { // The caller validates this name and reports the error.
		return name
	}
	for _, key := range []string{"SUDO_USER", "USER", "LOGNAME"} {
		if name := os.Getenv(key); identity.CheckNewName(name) == nil {
			return name
		}
	}
	if u, err := user.Current(); err == nil && identity.CheckNewName(u.Username) == nil {
		return u.Username
	}
	return fmt.Sprintf("uid-%d", os.Getuid()) // Users in containers often have no name.
}
