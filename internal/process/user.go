package process

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// A User is the user of programs: either one user, or a range of IDs from which each tree gets its own.
type User struct {
	shim.User         // For a range, its first IDs.
	count      uint32 // How many ids there are.
	name, home string // Empty if the system has no account for the user.
}

// minRange is the lowest id of a range. Lower ones belong to the accounts of the system.
const minRange = 1000

// LookupUser returns the user that text names. It is USER or USER:GROUP, each a name or a number, or a
// range of ids like 60800-61099. A user has the groups of its account. Without an account, its group has
// the same number.
func LookupUser(text string) (*User, error) {
	from, to, _ := strings.Cut(text, "-")
	first, isNumber := parseID(from)
	if last, ok := parseID(to); ok && isNumber {
		if first < minRange || last < first {
			return nil, fmt.Errorf("%s is not a range of ids from %d up; write it like 60800-61099", text, minRange)
		}
		if own := int64(os.Geteuid()); int64(first) <= own && own <= int64(last) {
			return nil, fmt.Errorf("the range %s contains %d, the user of this process; give ids that nobody has", text, own)
		}
		return &User{User: shim.User{UID: first, GID: first, Private: true}, count: last - first + 1}, nil
	}
	name, group, hasGroup := strings.Cut(text, ":")
	u, err := lookupAccount(name)
	if err != nil || !hasGroup {
		return u, err
	}
	if u.GID, isNumber = parseID(group); !isNumber {
		g, err := user.LookupGroup(group)
		if err != nil {
			return nil, fmt.Errorf("%w; create it, or give a number", err)
		}
		u.GID, _ = parseID(g.Gid)
	}
	u.Groups = nil
	return u, nil
}

func lookupAccount(name string) (*User, error) {
	lookup := user.Lookup
	id, isNumber := parseID(name)
	if isNumber {
		lookup = user.LookupId
	}
	account, err := lookup(name)
	switch {
	case err != nil && isNumber:
		return &User{User: shim.User{UID: id, GID: id}, count: 1}, nil
	case err != nil:
		return nil, fmt.Errorf("%w; create it, or give a number", err)
	}
	uid, hasUID := parseID(account.Uid)
	gid, hasGID := parseID(account.Gid)
	if !hasUID || !hasGID {
		return nil, errors.New("the ids of " + name + " are out of range")
	}
	u := &User{User: shim.User{UID: uid, GID: gid}, count: 1, name: account.Username, home: account.HomeDir}
	groups, _ := account.GroupIds() // Without a list of groups, it has none.
	for _, text := range groups {
		if id, ok := parseID(text); ok {
			u.Groups = append(u.Groups, id)
		}
	}
	return u, nil
}

func parseID(text string) (id uint32, ok bool) {
	n, err := strconv.ParseUint(text, 10, 31)
	return uint32(n), err == nil
}

// IsRange reports whether each tree gets ids of its own. u may be nil.
func (u *User) IsRange() bool { return u != nil && u.Private }

// Count returns how many ids u has.
func (u *User) Count() int { return int(u.count) }

// isOther reports whether programs of u, which may be nil, have other ids than this process.
func (u *User) isOther() bool {
	return u != nil && (int(u.UID) != os.Geteuid() || int(u.GID) != os.Getegid())
}

// at returns the ids with that index.
func (u *User) at(i uint32) *shim.User {
	one := u.User
	one.UID, one.GID = u.UID+i, u.GID+i
	return &one
}
