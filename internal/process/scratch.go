package process

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// A Scratch is a directory for one tree that exists before the program starts, and after it has ended. It is removed
// by Close, and on Linux also if this process is killed.
type Scratch struct {
	group       *Group
	rights      *Restrictions
	reservation *reservation
	root        *os.Root // It stays the same directory, whatever the program does with its name.
}

// scratchName is the name of a Scratch in the temporary directory of its tree. So the two are apart: temporary files
// are not among the results, and Go ignores a go.mod in $TMPDIR.
const scratchName = "work"

// NewScratch returns an empty directory for a tree with the restrictions r, which must have Tmp. The caller closes it
// before g, and after the tree is done.
func (g *Group) NewScratch(ctx context.Context, r *Restrictions) (*Scratch, error) {
	if r == nil || !r.Tmp {
		return nil, errors.New("process: a scratch directory needs a temporary one")
	}
	a, err := r.reserve()
	if err != nil {
		return nil, err
	}
	s := &Scratch{group: g, rights: r, reservation: a}
	if err = g.guard(ctx, a, r); err == nil {
		err = a.User.Do(func() (err error) {
			if err = os.Mkdir(s.Path(), 0o700); err == nil {
				s.root, err = os.OpenRoot(s.Path())
			}
			return err
		})
	}
	if err != nil {
		return nil, errors.Join(err, g.release(a))
	}
	return s, nil
}

// Path returns the absolute path of the directory.
func (s *Scratch) Path() string { return filepath.Join(s.reservation.Tmp, scratchName) }

// Use calls f with the directory. In the goroutine of f, files are used and created with the rights of the tree's
// user.
func (s *Scratch) Use(f func(*os.Root) error) error {
	return s.reservation.User.Do(func() error { return f(s.root) })
}

// Close removes the directory.
func (s *Scratch) Close() error {
	_ = s.root.Close() // Nothing was written to it.
	return s.group.release(s.reservation)
}
