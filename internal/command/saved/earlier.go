package saved

import (
	"cmp"
	"fmt"
	"slices"
)

// UnusedName returns name, with a number if a saved cluster has it.
func UnusedName(name string) string {
	all, _ := load() // Saving reports a damaged file.
	for i, next := 2, name; ; i, next = i+1, fmt.Sprintf("%s-%d", name, i) {
		if _, isUsed := all.Clusters[next]; !isUsed {
			return next
		}
	}
}

// TokenForMove returns the token of the saved cluster with that name, or else that of the current one, for a login at the
// registrar with that URL. It is empty if the cluster has that registrar already, because the user then wants another
// token. It is also empty in a job, which may not use the logins of its machine.
func TokenForMove(name, registrar string) string {
	all, err := load()
	if err != nil || hasNoLogin() {
		return ""
	}
	c, isSaved := all.Clusters[name]
	if !isSaved {
		c = all.Clusters[cmp.Or(usedName(), all.Current)]
	}
	if slices.Contains(c.Registrars, registrar) {
		return ""
	}
	return c.Token
}
