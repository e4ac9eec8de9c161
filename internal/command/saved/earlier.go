package saved

import (
	"cmp"
	"fmt"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// UnusedName returns name, with a number if a saved cluster has it.
func UnusedName(name string) string {
	all, _ := logins.Load() // Saving reports a damaged file.
	for i, next := 2, name; ; i, next = i+1, fmt.Sprintf("%s-%d", name, i) {
		if _, isUsed := all.Clusters[next]; !isUsed {
			return next
		}
	}
}

// TokenForMove returns the token and the registrars of the saved cluster with that name, or else of the current one, for a
// login at a new address. They are empty in a job, which may not use the logins of its machine.
func TokenForMove(name string) (token string, registrars []string) {
	all, err := logins.Load()
	if err != nil || hasNoLogin() {
		return "", nil
	}
	c, isSaved := all.Clusters[name]
	if !isSaved {
		c = all.Clusters[cmp.Or(usertext.Env(useVar), all.Current)]
	}
	return c.Token, c.Registrars
}
