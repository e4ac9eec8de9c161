package lease

import (
	"net/url"
	"strings"
)

const entityPrefix = "entity:"

// IsEntity reports whether name has the form of an entity's name.
func IsEntity(name string) bool { return strings.HasPrefix(name, entityPrefix) }

// KindPrefix returns how the names of all entities of a kind begin.
func KindPrefix(kind string) string { return entityPrefix + escape(kind) + ":" }

// KindOf returns the kind in the name of an entity, or "" if that is malformed.
func KindOf(name string) string {
	escaped, _, _ := strings.Cut(strings.TrimPrefix(name, entityPrefix), ":")
	kind, _ := url.PathUnescape(escaped)
	return kind
}

// MayBeOwned reports whether name may be that of an entity whose key is one of owner's own. Such a name does not lead
// owner to the same entity.
func MayBeOwned(name, owner string) bool {
	_, key, _ := strings.Cut(strings.TrimPrefix(name, entityPrefix), ":")
	return IsEntity(name) && strings.HasPrefix(key, escape(owner+"/"))
}

func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
