//go:build unix

package runner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// completeAccount gives this process, and so its workers, a user name and a home directory if it lacks them. Containers
// often run with a user id that their image does not know, and libraries such as PyTorch then fail.
func completeAccount() error {
	account, _ := user.LookupId(strconv.Itoa(os.Getuid())) // It is nil if there is none.
	missing, err := missingVariables(account, os.Getenv, os.TempDir())
	for name, value := range missing {
		err = errors.Join(err, os.Setenv(name, value))
	}
	return err
}

// missingVariables returns the variables that a process with that account, which may be nil, needs in addition to
// those it has. If it needs a home, that is made in tmp. A name or home that exists is never replaced.
func missingVariables(account *user.User, getenv func(string) string, tmp string) (map[string]string, error) {
	missing := make(map[string]string)
	if account == nil && getenv("USER") == "" && getenv("LOGNAME") == "" {
		missing["USER"], missing["LOGNAME"] = "tandem", "tandem"
	}
	home := getenv("HOME")
	if home == "" && account != nil {
		home = account.HomeDir
	}
	if home != "" && home != "/" && home != "/nonexistent" { // Container runtimes and Debian write these for "none".
		return missing, nil
	}
	// The name is the same after a restart, so caches are used again and do not pile up.
	home = filepath.Join(tmp, "tandem-home-"+strconv.Itoa(os.Getuid()))
	if err := os.Mkdir(home, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return missing, err
	}
	info, err := os.Lstat(home)
	if err != nil {
		return missing, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || !info.IsDir() || int(stat.Uid) != os.Getuid() {
		return missing, fmt.Errorf("%s is not a directory of this user", home)
	}
	missing["HOME"] = home
	return missing, nil
}
