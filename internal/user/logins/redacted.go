package logins

import (
	"encoding/json"
	"slices"
)

// redactedToken takes the place of a token. Without one, a client would take the cluster for one that needs none.
const redactedToken = "hidden-from-jobs"

// Redacted returns the user's files, by name, with only the tokens of the named clusters. Their addresses and authorities
// stay, because a job with a token of its own uses them. It leaves out the files that it cannot read.
func Redacted(names []string) map[string][]byte {
	files := make(map[string][]byte)
	redact := func(name string, c *Cluster) {
		if c.Token != "" && !slices.Contains(names, name) {
			c.Token = redactedToken
		}
	}
	var all Saved
	if exists, _ := read(ClustersFile, &all, &all.Version); exists {
		for name, c := range all.Clusters {
			redact(name, &c)
			all.Clusters[name] = c
		}
		files[ClustersFile], _ = json.Marshal(all) // It has just been JSON.
	}
	for _, name := range localFiles() {
		// A copy has no lock that would tell whether its cluster runs.
		if l, ok, _ := running(name); ok {
			redact(LocalName, &l.Cluster)
			files[name], _ = json.Marshal(l)
		}
	}
	return files
}
