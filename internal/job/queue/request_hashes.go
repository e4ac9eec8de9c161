package queue

import (
	"encoding/json"
	"slices"

	"github.com/tandem-actors/tandem/internal/journal"
)

// RequestHashes tell a repeat of a request with an id or a key from another request. The first covers the bytes of the
// argument. The others are aliases, which equal requests share.
type RequestHashes []journal.Hash

// Matches reports whether h and other are those of equal requests.
func (h RequestHashes) Matches(other RequestHashes) bool {
	return slices.ContainsFunc(h, func(own journal.Hash) bool { return slices.Contains(other, own) })
}

// Aliases are all [RequestHashes] but the first, one after the other. They are the member "aliases" in the options of a
// record.
type Aliases []byte

// Split returns the first of h, which is zero if there is none, and the others.
func (h RequestHashes) Split() (request journal.Hash, aliases Aliases) {
	if len(h) == 0 {
		return request, nil
	}
	for _, alias := range h[1:] {
		aliases = append(aliases, alias[:]...)
	}
	return h[0], aliases
}

// JoinHashes is the reverse of [RequestHashes.Split].
func JoinHashes(request journal.Hash, aliases Aliases) RequestHashes {
	all := RequestHashes{request}
	for ; len(aliases) >= len(request); aliases = aliases[len(request):] {
		all = append(all, journal.Hash(aliases))
	}
	return all
}

// HashesOf returns those of the request that has started the run of r.
func HashesOf(r *journal.RunRecord) RequestHashes {
	var options struct {
		Aliases Aliases `json:"aliases"`
	}
	_ = json.Unmarshal(r.Options, &options) // Without options, only the exact request matches.
	return JoinHashes(r.Request, options.Aliases)
}
