package saved

import (
	"cmp"
	"fmt"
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

// TokenOf returns the token of the saved cluster with that name, or else that of the current one. It is empty if there
// is none, and in a job, which may not use the logins of its machine.
func TokenOf(name string) string {
	all, err := load()
	if err != nil || hasNoLogin() {
		return ""
	}
	return cmp.Or(all.Clusters[name].Token, all.Clusters[cmp.Or(usedName(), all.Current)].Token)
}
