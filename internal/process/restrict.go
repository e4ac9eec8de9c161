package process

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// Restrictions take rights away from a program. Call [Restrictions.Prepare] before they are used.
//
// On Linux, even the zero value has two effects: the kernel kills the program before this process when
// memory runs out, and the program does not inherit the capabilities that it takes to change users.
type Restrictions struct {
	// Inherit has patterns, as [path.Match] takes them, for the variables of this process that the
	// program gets. If it is nil, the program gets all.
	Inherit []string
	// Withhold names variables of this process that the program does not get, whatever Inherit says.
	Withhold []string
	// User is the user of the program. If it is nil, the user of this process is used.
	User *User
	// Tmp gives the tree a temporary directory, which is removed when the tree is done. It is $TMPDIR,
	// and the working directory unless [Command].Dir is set.
	Tmp bool
	// Memory and Processes limit the whole tree, unless they are 0. A tree that exceeds a limit is
	// killed, see [Exit].Exceeded.
	Memory, Processes int64
	// Hiding, if not nil, keeps secrets from the program where the system allows that, see [Hiding.Outlook]. Prepare changes it.
	Hiding *Hiding
}

// A Resource is what a limit of [Restrictions] applies to.
type Resource = shim.Resource

// The resources. The zero Resource is none.
const (
	Memory    = shim.Memory    // Bytes, without swap.
	Processes = shim.Processes // Processes and threads.
)

// Prepare readies this process to enforce r. If it cannot, the error says what is missing.
func (r Restrictions) Prepare() error {
	if err := r.prepareSystem(); err != nil {
		return err
	}
	if r.Tmp {
		RemoveOldTmps()
	}
	trial, err := r.reserve()
	if err != nil {
		return err
	}
	return trial.release()
}

// A reservation has the resources that one tree holds because of its Restrictions.
type reservation struct {
	shim.Restrictions
	tag   uint64    // See shim.Job.
	claim io.Closer // Keeps other trees from getting the same user. May be nil.
	tmp   *tmpDir   // May be nil.
	// hasSurvivors says that processes with the tag are left, so that no other tree may get it.
	hasSurvivors bool
	// keeper is the lasting shim that cleans up if this process is killed. It may be nil.
	keeper *lastingShim
}

// reserve returns the reservation for a new tree, which the caller must release. r may be nil.
func (r *Restrictions) reserve() (*reservation, error) {
	a := new(reservation)
	err := a.take(r)
	if err == nil && r != nil && r.Tmp {
		if a.tmp, err = newTmpDir(a.User); err == nil {
			a.Tmp = a.tmp.path
		}
	}
	if err != nil {
		return nil, errors.Join(err, a.release())
	}
	return a, nil
}

// release frees the control groups, the directory and the user. No process of the tree may be left.
func (a *reservation) release() (err error) {
	a.removeGroups()
	if a.tmp != nil {
		err = a.tmp.remove()
	}
	if a.claim != nil {
		_ = a.claim.Close() // The user goes last, because its next tree could read the directory.
	}
	return err
}

// release frees a, and then its shim for another tree.
func (g *Group) release(a *reservation) error {
	defer g.releaseShim(a)
	return a.release()
}

// restrict returns c with its whole environment in Env, and with the directory that a gives it.
func (a *reservation) restrict(c Command) (Command, error) {
	env, r := os.Environ(), cmp.Or(c.Restrictions, new(Restrictions))
	env = slices.DeleteFunc(env, func(variable string) bool { return !r.Inherits(variable) })
	if a.User != nil {
		name := cmp.Or(r.User.name, fmt.Sprint(a.User.UID))
		env = append(env, "USER="+name, "LOGNAME="+name, "HOME="+cmp.Or(r.User.home, a.Tmp, "/"))
	}
	c.Env = append(env, c.Env...)
	if a.Tmp == "" {
		return c, nil
	}
	c.Env = append(c.Env, "TMPDIR="+a.Tmp)
	var err error
	if c.Dir == "" {
		c.Dir, c.Env = a.Tmp, append(c.Env, "PWD="+a.Tmp)
		if strings.ContainsRune(c.Path, filepath.Separator) {
			c.Path, err = filepath.Abs(c.Path)
		}
	}
	return c, err
}

// Inherits reports whether the program gets a variable of this process, which is given as NAME or NAME=value.
func (r *Restrictions) Inherits(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	if slices.Contains(r.Withhold, name) {
		return false
	}
	return r.Inherit == nil || slices.ContainsFunc(r.Inherit, func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // A bad pattern matches nothing.
		return matches
	})
}
