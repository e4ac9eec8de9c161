package actorname

import (
	"crypto/sha256"
	"encoding/base64"
	"net/url"
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// Address returns the text from which [Parse] gets the kind and the key. Unlike a name, it may have any length.
func Address(kind, key string) string { return entityPrefix + escapeAll(kind) + ":" + escapeAll(key) }

// Parse returns the kind and the key in the address of an entity. Only "%", and ":" in the kind, must be escaped.
func Parse(address string) (kind, key string, ok bool) {
	kind, key, ok = split(address)
	if !ok {
		return "", "", false
	}
	kind, badKind := url.PathUnescape(kind)
	key, badKey := url.PathUnescape(key)
	return kind, key, badKind == nil && badKey == nil
}

// OfEntity returns the name of an entity: its address or, if that is too long, its beginning and a hash. No address
// contains "%%". Stored runs and reminders have these names, so this function and escapeAll never change.
func OfEntity(kind, key string) string {
	address := Address(kind, key)
	if len(address) <= identity.MaxName {
		return address
	}
	sum := sha256.Sum256([]byte(address))
	tail := hashMark + base64.RawURLEncoding.EncodeToString(sum[:])
	return address[:identity.MaxName-len(tail)] + tail
}

// Canonical returns the name of the entity with that address. It leaves any other text as it is.
func Canonical(address string) string {
	if kind, key, ok := Parse(address); ok {
		return OfEntity(kind, key)
	}
	return address
}

// Queue returns the name of the queue in which the runs of an actor wait. That is its own name, except that the entities
// of a kind share "entity:KIND".
func Queue(name string) string {
	if kind, _, isEntity := split(name); isEntity {
		return name[:len(entityPrefix)+len(kind)]
	}
	return name
}

// Consumer returns the name of the actors that are offered the runs of a queue: the hosts of its kind, if it has one.
func Consumer(queue string) string {
	if kind, _, ok := Parse(queue + ":"); ok {
		return hostPrefix + kind
	}
	return queue
}

// HostedQueue returns the queue of the entities that the actors with that name start, or "" if they are no hosts.
func HostedQueue(name string) string {
	if kind, isHost := strings.CutPrefix(name, hostPrefix); isHost {
		return entityPrefix + escapeAll(kind)
	}
	return ""
}

// escapeAll writes each byte as in a URL, except for ASCII letters, digits and "-._~". It does not spare other letters,
// because nodes that were built with different versions of Unicode must agree on the name.
func escapeAll(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
